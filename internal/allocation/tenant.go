package allocation

import (
	"context"
	"strings"
)

// A tenant is the NAME of --ipam-opt tenant=NAME; "" stands for all networks without that option.

// scopePrefix has a slash, which the name of a link cannot have.
const scopePrefix = "tenant/"

// Scope returns what tells a network from others with the same subnet: its tenant, or else the link of its LAN.
func Scope(name, lan string) string {
	if name == "" {
		return lan
	}
	return scopePrefix + name
}

// TenantOfScope returns the tenant that a [Scope] names, or "".
func TenantOfScope(scope string) string {
	if name, ok := strings.CutPrefix(scope, scopePrefix); ok {
		return name
	}
	return ""
}

type tenantKey struct{}

// WithTenant marks calls that create a network whose tenant the caller knows. The engine's calls never have the mark.
func WithTenant(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, tenantKey{}, name)
}

// TenantFrom returns the tenant given to [WithTenant].
func TenantFrom(ctx context.Context) (name string, known bool) {
	name, known = ctx.Value(tenantKey{}).(string)
	return name, known
}
