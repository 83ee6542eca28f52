// Package web is the HTTP server for the plugin's metrics and page.
//
// It owns the listener, its limits, and access control. It changes nothing, and does not know what it serves.
//
// To prevent DNS rebinding, the Host header must be an IP address, this host's name, or localhost. On a loopback
// address, the server serves only programs of this host. On any other address, it serves every client that reaches it,
// including this host's containers.
//
// No client can starve the others: each connection gets one response, responses are rate-limited, and if there are
// too many connections, the client with the most loses its oldest.
//
// Entry points: [Address], [New], [Server.Handle], [Server.Run].
package web
