//go:build e2e

// Package promises checks that what a user has closed is closed. Docker has no policies and so cannot be the judge, as
// it is in package reachability. Here the judges are the manual, whose promises are in [Restrictions], and
// what weft's commands say.
//
// [Build] starts a home network with one host, and a Compose project that has a network for each [Case]. [Site.Check]
// then tries all paths. A path out of a container is open if a single packet arrives, with or without a reply.
package promises
