package space

import (
	"errors"
	"strings"
)

const (
	// tenantLocal starts the name of a tenant's space on one host.
	tenantLocal = "tenant="
	// tenantShared joins the names of a shared space and a tenant. The result passes CheckName, because other hosts
	// read it as a space's name in etcd and in advertisements.
	tenantShared = "..tenant-"
)

// LocalOf returns a tenant's space on this host.
func LocalOf(tenant string) string { return tenantLocal + tenant }

// NameOf returns the name of the space that hosts share with the options space=name and tenant=tenant.
func NameOf(name, tenant string) string { return name + tenantShared + tenant }

// TenantOf returns the tenant of a space, or "". It also accepts the result of [Pool.SpaceName].
func TenantOf(space string) string {
	if tenant, ok := strings.CutPrefix(space, tenantLocal); ok {
		return tenant
	}
	_, tenant, _ := strings.Cut(space, tenantShared)
	return tenant
}

// Title returns the name of a space for messages. A tenant's shared space reads "NAME (tenant TENANT)".
func Title(name string) string {
	base, tenant, ok := strings.Cut(name, tenantShared)
	if !ok {
		return name
	}
	return base + " (tenant " + tenant + ")"
}

// SpaceTitle returns the [Title] of the pool's space.
func (k Pool) SpaceTitle() string { return Title(k.SpaceName()) }

// Selector returns the value of --space to suggest for the named space. For a tenant's, that is tenant=NAME.
func Selector(name string) string {
	if tenant := TenantOf(name); tenant != "" {
		return LocalOf(tenant)
	}
	return name
}

// Tenant returns the NAME of the option tenant=NAME, or "".
func (k Pool) Tenant() string { return TenantOf(k.Space) }

// InSpace reports whether the value of --space selects the pool. tenant=NAME also selects the tenant's shared spaces.
func (k Pool) InSpace(name string) bool {
	return k.SpaceName() == name || k.Tenant() != "" && name == LocalOf(k.Tenant())
}

// CheckTenant returns an error if name cannot be a tenant's.
func CheckTenant(name string) error {
	if CheckName(name) != nil {
		return errors.New("not the name of a tenant; use 1 to 63 letters, digits, dots, dashes and underscores")
	}
	return nil
}
