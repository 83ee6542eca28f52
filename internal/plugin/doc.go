// Package plugin implements the engine's plugin protocol: HTTP POSTs with JSON bodies over a unix
// socket.
//
// It owns the paths, the encoding, the limits (body size, time per call), the socket file, and the
// one log line per call. It does not know what a network or a pool is; it only copies the
// identifiers in a request into the log.
//
// Locking: one RWMutex guards the table of handlers and the result of recovery, and is held for a
// look-up only. Every call runs in its own goroutine; handlers lock what they share.
//
// Entry points: [New], [Handle], [Mux.Constant], [Mux.Ready], [Listen], [Mux.Serve]. [ParsePortMap]
// and the types add what the wire structs of docker/go-plugins-helpers lack.
package plugin
