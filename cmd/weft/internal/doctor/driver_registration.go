package doctor

import (
	"context"
	"errors"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// ProbeDrivers fills in Unregistered. It probes only the plugins that rely on an earlier registration.
func (f *Facts) ProbeDrivers(ctx context.Context) {
	for _, p := range f.Plugins {
		name, _ := DriverOf(p, f.Drivers)
		if !p.RegistrationDeclined || name == "" {
			continue
		}
		managed, err := f.Client.Manage(ctx, name)
		if err == nil {
			err = managed.ProbeDriver(ctx)
		}
		if errors.Is(err, engine.ErrDriverUnregistered) {
			f.Unregistered = append(f.Unregistered, name)
			continue
		}
		f.NoteUnread(err)
	}
}

func checkDriverRegistration(f Facts) (list []health.Finding) {
	for _, driver := range f.Unregistered {
		name := strings.TrimSuffix(driver, ":latest")
		list = append(list, health.DriverUnregistered.Of("plugin "+name, "could not resolve driver %s", driver))
	}
	return list
}
