// Package engine is a read-only client of the Docker Engine API. It also finds the engine's data directory.
//
// The commands on the host use it. The plugin uses it only if the engine's socket is mounted, and only in the
// background: calling the engine from within one of the engine's own calls can deadlock both.
//
// Entry points: [Ask], [Engine.Process], [Services], [Names], [Schedule], [Roots].
package engine
