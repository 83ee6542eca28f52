// Package admin is the root-only socket in the plugin's state directory, through which `weft` commands reach the
// plugin: HTTP with JSON bodies.
//
// It owns the request paths, the server and the client. It passes requests to its caller's functions without
// interpreting them.
//
// Locking: none; the functions may be called concurrently.
//
// Entry points: [Serve] in the plugin, [Get] and [Post] in the command.
package admin
