// Package selftest creates temporary endpoints for `weft test`, with the same calls as the engine.
//
// It removes each endpoint after two minutes at most, including those of an earlier process, which it recognizes by
// their IDs. It enters no namespace; the `weft test` command does that.
//
// Entry points: [Trials.Answer], [Trials.Recover].
package selftest
