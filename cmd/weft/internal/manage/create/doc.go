// Package create implements `weft network create`. It completes a short request from the host's links and from the
// advertisements of other hosts, and runs `docker network create` or prints a block for Compose.
//
// It stores nothing: the result is an ordinary network.
//
// Entry points: [Flags.Parse], [Command.Run], [Command.PrintCompose], [CheckAgreement].
package create
