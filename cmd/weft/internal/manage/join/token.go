// Package join reads the token of `weft cluster join`, and checks that this host has joined. No error contains the
// token's key.
package join

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/overlay"
)

// ParseToken finds the token in the output of `weft cluster token`, with or without JOIN=.
func ParseToken(data []byte) (overlay.JoinConfig, error) {
	text, err := input.Text(data)
	if err != nil {
		return overlay.JoinConfig{}, fmt.Errorf("read the token: %w", err)
	}
	if strings.TrimSpace(string(text)) == "" {
		return overlay.JoinConfig{}, errors.New("cluster join: no token was given; add the line that `weft cluster token` prints on a host of the cluster")
	}
	var tokens []overlay.JoinConfig
	for line := range strings.Lines(string(text)) {
		const padding = " \t\r\n\"'"
		line = strings.TrimPrefix(strings.Trim(line, padding), "JOIN=")
		token, err := overlay.ParseJoinConfig(strings.Trim(line, padding))
		if err == nil && len(token.Keys) > 0 && len(token.Peers) > 0 {
			tokens = append(tokens, token)
		}
	}
	if len(tokens) != 1 {
		return overlay.JoinConfig{}, errNoToken
	}
	return tokens[0], nil
}

var errNoToken = errors.New("cluster join: this is not one whole token; copy the line that `weft cluster token` prints on a host of the cluster")

// CheckOrigin returns an error if the token is from the host with these addresses. A token's first peer is the host
// that printed it.
func CheckOrigin(token overlay.JoinConfig, own []net.Addr) error {
	origin, _ := netip.ParseAddrPort(token.Peers[0]) // A name yields the zero value, which matches no address.
	for _, a := range own {
		prefix, err := netip.ParsePrefix(a.String())
		if err == nil && prefix.Addr() == origin.Addr() {
			return fmt.Errorf("cluster join: the token is from this host, %s; type this command on the other host", origin.Addr())
		}
	}
	return nil
}
