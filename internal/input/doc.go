// Package input reads values and files as people type and save them: lists, booleans, durations, addresses and their
// ranges, and text in the encodings of common editors. Options, settings and files all use it, so that a spelling which
// works in one place works everywhere.
//
// [PerHost] parses options with a value for each host, and [Nearest] finds the name that a misspelled one may mean.
//
// An error quotes the value and says what to type. The caller adds the name of the option or file.
package input
