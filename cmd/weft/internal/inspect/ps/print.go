package ps

import (
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/terminal"
)

// Print writes a table with one line for each container, and below it their errors.
func Print(w io.Writer, list []Container) error {
	rows := [][]string{{"NAME", "IMAGE", "STATUS", "NETWORKS", "ADDRESSES", "PORTS"}}
	for _, c := range list {
		var networks []string
		var addrs []netip.Addr
		for _, n := range c.Networks {
			networks = append(networks, n.Name)
			addrs = append(addrs, n.Addrs...)
		}
		rows = append(rows, []string{c.Name, shortImage(c.Image), c.Status, cell(networks), cell(addrs), cell(c.Ports)})
	}
	out := terminal.Writer{Writer: w}
	if err := terminal.Table(out, rows); err != nil {
		return err
	}
	for _, c := range list {
		for _, text := range c.Errors {
			if _, err := fmt.Fprintf(out, "ERROR: %s\n", text); err != nil {
				return err
			}
		}
	}
	return nil
}

// cell formats a list in one line. The names of networks may contain tabs and line breaks.
func cell[T any](list []T) string {
	var texts []string
	for _, v := range list {
		texts = append(texts, strings.Join(strings.Fields(fmt.Sprint(v)), " "))
	}
	return terminal.OrDash(strings.Join(texts, ", "))
}

// shortImage shortens an image's ID, and drops the digest from its name.
func shortImage(image string) string {
	if id, ok := strings.CutPrefix(image, "sha256:"); ok {
		return terminal.Short(id)
	}
	name, _, _ := strings.Cut(image, "@")
	return name
}
