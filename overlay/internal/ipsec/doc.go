// Package ipsec creates and replaces the keys with which hosts encrypt for each other by IPsec.
//
// Each host advertises a static key and an ephemeral one, its epoch, which it replaces every hour. Two hosts derive
// their security associations (SAs) from these four keys, without another message. [Keys.Plan] takes the SAs that the
// kernel has and returns those that it should have. No SA is created twice, because AES-GCM must never reuse a counter
// with the same key: if one is missing, a new epoch begins.
//
// During rekeying, no host sends with a key that the receiver lacks. This host accepts a new epoch before it advertises
// it. Other hosts send with the latest epoch that they know. This host sends with its latest epoch that the other host
// has used, and keeps that one until the other host learns of a later one.
//
// The package never touches the kernel. Its values are not safe for concurrent use.
package ipsec
