package main

import (
	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/terminal"
)

// ping implements `weft ping`.
func (p program) ping() *cobra.Command {
	c := &cobra.Command{
		Use: "ping FROM TO[:PORT]", Short: "Probe the path between containers, layer by layer", Args: argCount(2, 2),
		Long: `Probe the path between containers, layer by layer, the lowest first: the underlay and the tunnel, if TO is
on another host; each container from this host; and TO from FROM. With a port, the last one is a TCP connection.
It names a blocked tunnel, a policy that refuses a probe, and the lowest layer that loses some probes.

The exit code is 0 if TO answers, 1 if not, and 2 if the arguments are wrong. If not, ask weft explain.`,
		Example: "  weft ping web db\n  weft ping web 10.44.2.10:80",
	}
	count := c.Flags().UintP("count", "c", 3, "number of probes for each layer, at most 100")
	asJSON := c.Flags().Bool("json", false, "print JSON")
	v6 := c.Flags().BoolP("ipv6", "6", false, "use IPv6 between containers that have both")
	find := p.socketsFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		q, err := explain.Parse(words[0], words[1])
		if err != nil {
			return usageErrorf("%v", err)
		}
		q.IPv6 = *v6
		src, err := p.explainSources(c.Context(), find)
		if err != nil {
			return err
		}
		list, err := explain.Ping(c.Context(), src, q, min(max(*count, 1), 100))
		if err := steps.OrInterrupted(c.Context(), err); err != nil {
			return err
		}
		if *asJSON {
			err = p.printDocument(list, false)
		} else {
			err = explain.PrintLayers(terminal.Writer{Writer: p.adviceOut()}, list)
		}
		if err == nil && list[len(list)-1].Answered == 0 {
			err = errReported
		}
		return err
	}
	return c
}
