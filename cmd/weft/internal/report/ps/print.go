package ps

import (
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/terminal"
)

// Print writes a table with one row for each container, and below it their errors. width is that of the terminal, whose
// rows are sorted by name. With a width of 0, each row is one line with all columns.
func Print(w io.Writer, list []Container, width int) error {
	const statusColumn = 2
	rows := [][]string{{"NAME", "IMAGE", "STATUS", "NETWORKS", "ADDRESSES", "PORTS"}}
	var notes [][]string
	for _, c := range list {
		var networks []string
		var addrs []netip.Addr
		for _, n := range c.Networks {
			networks = append(networks, n.Name)
			addrs = append(addrs, n.Addrs...)
		}
		ports := layout.List(c.Ports)
		if width > 0 {
			ports = CompactPorts(c.Ports)
		}
		rows = append(rows, []string{c.Name, shortImage(c.Image), c.Status, layout.List(networks), layout.List(addrs), ports})
		for _, text := range c.Errors {
			notes = append(notes, []string{"ERROR: " + text})
		}
	}
	if width > 0 {
		if !layout.Fits(rows, width) {
			for i, c := range list {
				rows[1+i][statusColumn] = shortStatus(c)
			}
		}
		slices.SortFunc(rows[1:], slices.Compare)
	}
	optional := []string{"IMAGE", "NETWORKS"}
	if !slices.ContainsFunc(list, func(c Container) bool { return shortStatus(c) != "running" }) {
		optional = append(optional, "STATUS")
	}
	text := layout.Table(append(rows, notes...), width, optional...)
	_, err := io.WriteString(terminal.Writer{Writer: w}, layout.Wrap(text, width))
	return err
}

// CompactPorts formats ports as a cell. A port that is published at both 0.0.0.0 and :: appears once, without them.
// As after -p, a mapping without a protocol is TCP.
func CompactPorts(ports []Port) string {
	var texts []string
	for _, p := range ports {
		ipv4, ipv6 := p, p
		ipv4.Addr, ipv6.Addr = netip.IPv4Unspecified(), netip.IPv6Unspecified()
		switch {
		case p == ipv4 && slices.Contains(ports, ipv6):
			p.Addr = netip.Addr{}
		case p == ipv6 && slices.Contains(ports, ipv4):
			continue
		}
		text := p.String()
		if p.HostPort != 0 {
			text = strings.Replace(text, "/tcp", "", 1)
		}
		texts = append(texts, text)
	}
	return layout.List(texts)
}

// shortStatus returns a container's status in one word.
func shortStatus(c Container) string {
	if strings.HasSuffix(c.Status, "(unhealthy)") {
		return "unhealthy"
	}
	return c.State
}

// shortImage shortens an image's ID, and drops the digest from its name.
func shortImage(image string) string {
	if id, ok := strings.CutPrefix(image, "sha256:"); ok {
		return terminal.Short(id)
	}
	name, _, _ := strings.Cut(image, "@")
	return name
}
