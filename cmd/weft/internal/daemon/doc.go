// Package daemon is the running plugin, `weft serve`.
//
// It owns the settings, the wiring of driver, IPAM, cluster and kernel, the start and the shutdown, the instance lock,
// the backup of the records in the kernel, state without an instance record, and the handlers and messages of the admin
// socket. It decides nothing about networks.
//
// The daemon first listens and then recovers its state: Docker tries to connect for 9 s only, while calls can wait.
// Once it listens, it does not exit on an error but returns that error from every call. Docker restarts a process that
// exits at once, and disables the plugin if the process exits again.
//
// Locking: one mutex guards the result of the recovery, which the status shows.
//
// Entry points: [NewSettings] and [Run]. The other commands share the default paths and the admin messages, such as
// [PolicyRequest]. [Settings.Validate], [MachineRecord] and [LockClaim] are exported for the compatibility tests.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/manager_linux.go, pluginPostStart.
package daemon
