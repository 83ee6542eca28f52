// Package install plans the steps of `weft install` and `weft uninstall --all`: for the plugin, the command weft,
// firewalld, the network managers and systemd. It stores nothing. Each plan follows from what the host has, so a repeated
// command has no steps.
//
// Entry points: [FindBundle], [Installation.Run], [Remove], [Command], [Firewalld], [Exclusions] and [ResolverUnits].
package install
