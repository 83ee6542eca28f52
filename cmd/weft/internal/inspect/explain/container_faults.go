package explain

import (
	"context"
	"errors"
	"os"
	"reflect"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/internal/engine"
)

// Faults is what cuts a running container off, whatever the receiver.
type Faults struct {
	Interfaces []string // a sentence for each interface that is gone or down
	NoResolver bool     // whether the container has no DNS server for outside names
}

// CheckContainer runs the checks of a sender that need no receiver. It sends nothing. A container that stops, restarts
// or changes its networks meanwhile has no faults. before is the engine's description of the running container.
func CheckContainer(ctx context.Context, src Sources, before engine.Container) (Faults, error) {
	faults, readErr := src.readFaults(ctx, before)
	if errors.Is(readErr, os.ErrNotExist) { // The process has ended, and the engine may not know yet.
		return Faults{}, nil
	}
	if readErr == nil && len(faults.Interfaces) == 0 && !faults.NoResolver {
		return Faults{}, nil
	}
	after, err := src.Engine.Inspect(ctx, before.ID)
	if err != nil || before.State.Pid != after.State.Pid || !reflect.DeepEqual(before.Endpoints, after.Endpoints) {
		return Faults{}, unlessRemoved(err)
	}
	return faults, readErr
}

// unlessRemoved drops the error that a container is gone.
func unlessRemoved(err error) error {
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	return err
}

func (src Sources) readFaults(ctx context.Context, c engine.Container) (faults Faults, err error) {
	// The user may have mounted anything as resolv.conf, such as /dev/null. Only Docker's own file shows the fault.
	if config, err := stubresolver.ReadResolvConf(c.ResolvConfPath); err == nil {
		faults.NoResolver = src.lacksResolver(config, c.Endpoints)
	}
	ns, err := nettrace.Of(c.State.Pid)
	if err != nil {
		return faults, err
	}
	defer ns.Close()
	here, err := nettrace.Here()
	if err != nil {
		return faults, err
	}
	defer here.Close()
	if ns.Same(here) { // The runtime's process is outside the container, as a hypervisor can be.
		return faults, nil
	}
	side := Side{Kind: Container, Name: c.Name, Endpoints: c.Endpoints}
	if side.View.Links, err = ns.Links(ctx); err != nil {
		return faults, err
	}
	faults.Interfaces = interfaceFaults(side)
	return faults, nil
}

// interfaceFaults runs checkInterface for each endpoint of a container. A missing address counts only if an interface
// is missing too: routers and virtual machines in containers replace their addresses on purpose.
func interfaceFaults(s Side) (list []string) {
	var down []string
	expected := 0
	for _, e := range s.Endpoints {
		s.Addr = endpointAddr(e, false)
		if s.Addr.IsValid() {
			expected++
		}
		var check pathCheck
		check.checkInterface(s)
		if check.stop == nil {
			continue
		}
		list = append(list, check.stop.why)
		if check.stop.code == LinkDown {
			down = append(down, check.stop.why)
		}
	}
	if countEndpointLinks(s.View.Links) >= expected {
		return down
	}
	return list
}

// countEndpointLinks counts the links of the types that network drivers give to containers.
func countEndpointLinks(links []nettrace.Link) (count int) {
	for _, l := range links {
		if l.Kind == "veth" || l.Kind == "macvlan" || l.Kind == "ipvlan" {
			count++
		}
	}
	return count
}
