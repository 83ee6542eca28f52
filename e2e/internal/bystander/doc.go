// Package bystander records what a host and its switch port look like to those who do not use weft.
//
// A record is a list of facts, each a line of text, so that a test can compare two of them and allow differences by
// pattern. Entry points: [Watch], [Observer.State], [Observer.Sent] and [Differences].
package bystander
