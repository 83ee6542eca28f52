package hoststatus

import (
	"cmp"
	"fmt"

	"github.com/weftnet/weft/driver/proxy/egress"
	"github.com/weftnet/weft/internal/terminal"
)

// refused lists the refusals of egress_allow, newest first.
func (d Host) refused() [][]string {
	names := d.Holders()
	return rows(d.Refused, false, []column[egress.Refusal]{
		{"CONTAINER", false, func(r egress.Refusal) []string { return []string{d.holder(r, names)} }},
		{"NETWORK", false, func(r egress.Refusal) []string {
			for _, n := range d.Networks {
				if n.ID == r.Network {
					return []string{Title(n)}
				}
			}
			return []string{terminal.Short(r.Network)}
		}},
		{"REFUSED", false, func(r egress.Refusal) []string { return []string{r.To} }},
		{"WHY", false, func(r egress.Refusal) []string { return []string{r.Reason} }},
		{"TIMES", false, func(r egress.Refusal) []string { return []string{fmt.Sprint(r.Times)} }},
		{"LAST", false, func(r egress.Refusal) []string { return []string{d.ago(r.Last)} }},
	})
}

// holder returns the name of the refused container, or its address.
func (d Host) holder(r egress.Refusal, names *Holders) string {
	for _, e := range d.Endpoints {
		for _, a := range e.Addrs {
			if e.Network == r.Network && a.Addr() == r.Container {
				return cmp.Or(container(e, names), r.Container.String())
			}
		}
	}
	return r.Container.String()
}
