// Package restore recreates networks that the engine has and the plugin has lost, with the records of their running
// containers.
//
// It translates the engine's description of a network into the plugin calls that created it, and replays them. Only
// [Lost] queries the engine. Nothing that a container uses is removed.
//
// Entry points: [Lost], [Restorer.Answer], [Restorer.Network].
package restore
