package driver

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/datapath"
)

// maxPortErrors limits how many ports an error names.
const maxPortErrors = 8

// ensureEachPort is Ensure for objects that existed before and are restored. If another program has bound a port
// meanwhile, ensureEachPort skips only that port and the firewall elements that forward it to the container, because
// these elements would divert the program's clients. If the elements still exist, they stay: the program then never had
// clients on that port, and may only be using it as a source port that the kernel chose.
func (d *Driver) ensureEachPort(ctx context.Context, s datapath.State) (lines []string, err error) {
	lines, err = d.kernel.Ensure(ctx, s)
	if err == nil || len(s.Sockets) == 0 {
		return lines, err
	}
	rest := s
	rest.Sockets, rest.Elements = nil, s.Without(datapath.State{Elements: mode.PortElements(s.Sockets)}).Elements
	if !rest.Empty() {
		if lines, err = d.kernel.Ensure(ctx, rest); err != nil {
			return nil, err // Without the other objects, the ports would lead nowhere.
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

// reserveEachPort reserves those ports that no other program uses.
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
		case len(group) == 2: // Retry the two sockets separately, to find out which one failed.
			list = append([][]datapath.Socket{group[:1], group[1:]}, list...)
			continue
		}
		failed++
		if failed <= maxPortErrors {
			err = join(err, e)
		}
	}
	if failed > maxPortErrors {
		err = fmt.Errorf("%w; and %d more", err, failed-maxPortErrors)
	}
	return held, lines, err
}
