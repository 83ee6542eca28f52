// Package tenant has the two ways in which the driver, the IPAM and restore name a tenant to each other. A tenant is
// the NAME of --ipam-opt tenant=NAME; "" stands for all networks without that option.
package tenant

import (
	"context"
	"strings"
)

// scopePrefix has a slash, which the name of a link cannot have.
const scopePrefix = "tenant/"

// Scope returns what tells a network from others with the same subnet: its tenant, or else the link of its LAN.
func Scope(name, lan string) string {
	if name == "" {
		return lan
	}
	return scopePrefix + name
}

// OfScope returns the tenant that a [Scope] names, or "".
func OfScope(scope string) string {
	if name, ok := strings.CutPrefix(scope, scopePrefix); ok {
		return name
	}
	return ""
}

type contextKey struct{}

// NewContext marks calls that create a network whose tenant the caller knows. The engine's calls never have the mark.
func NewContext(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, contextKey{}, name)
}

// FromContext returns the tenant given to [NewContext].
func FromContext(ctx context.Context) (name string, known bool) {
	name, known = ctx.Value(contextKey{}).(string)
	return name, known
}
