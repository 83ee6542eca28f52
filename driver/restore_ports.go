package driver

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/datapath"
)

// maxPortErrors limits how many ports an error names.
const maxPortErrors = 8

// ensureEachPort is Ensure for objects that existed before and are restored. If another program has
// taken a port meanwhile, ensureEachPort leaves out only that port and the elements that lead from it
// to the container: with them, the program would lose its clients. Elements that still exist stay:
// the program has never had clients there, and may only send from a port that the kernel chose.
func (d *Driver) ensureEachPort(ctx context.Context, s datapath.State) (lines []string, err error) {
	lines, err = d.kernel.Ensure(ctx, s)
	if err == nil || len(s.Sockets) == 0 {
		return lines, err
	}
	rest := s
	rest.Sockets, rest.Elements = nil, s.Without(datapath.State{Elements: mode.PortElements(s.Sockets)}).Elements
	if !rest.Empty() {
		if lines, err = d.kernel.Ensure(ctx, rest); err != nil {
			return nil, err // without the rest, ports lead nowhere
		}
	}
	held, made, err := d.reserveEachPort(ctx, s.Sockets)
	lines = append(lines, made...)
	if open := s.Index().Within(datapath.State{Elements: mode.PortElements(held)}); !open.Empty() {
		made, e := d.kernel.Ensure(ctx, open)
		lines, err = append(lines, made...), join(err, e)
	}
	return lines, err
}

// reserveEachPort holds the ports that no other program uses.
func (d *Driver) reserveEachPort(ctx context.Context, sockets []datapath.Socket) (held []datapath.Socket, lines []string, err error) {
	failed := 0
	for list := mode.GroupSockets(sockets); len(list) > 0; {
		group := list[0]
		list = list[1:]
		made, e := d.kernel.Ensure(ctx, datapath.State{Sockets: group})
		switch {
		case e == nil:
			held, lines = append(held, group...), append(lines, made...)
			continue
		case len(group) == 2: // find out which of the two failed
			list = append([][]datapath.Socket{group[:1], group[1:]}, list...)
			continue
		}
		if failed++; failed <= maxPortErrors {
			err = join(err, e)
		}
	}
	if failed > maxPortErrors {
		err = fmt.Errorf("%w; and %d more", err, failed-maxPortErrors)
	}
	return held, lines, err
}
