package doctor

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/progress"
)

// File is a file of a report for `weft support`.
type File struct {
	Name string
	Text []byte
}

// commands lists the commands whose output goes into the support archive. None of them prints a secret key.
var commands = []struct{ file, command string }{
	{"links.txt", "ip -details -statistics link show"},
	{"addresses.txt", "ip address show"},
	{"routes.txt", "ip route show table all"},
	{"routes6.txt", "ip -6 route show table all"},
	{"rules.txt", "ip rule show"},
	{"neighbors.txt", "ip neighbor show"},
	{"fdb.txt", "bridge fdb show"},
	{"nft-tables.txt", "nft list tables"},
	{"iptables.txt", "iptables -S FORWARD"},
}

// Shown runs the commands that show the host's network and weft's nftables, and returns their output.
func (f Facts) Shown(ctx context.Context) (list []File) {
	all := commands
	for _, t := range f.Host.Tables {
		all = append(all, struct{ file, command string }{"nft-" + strings.ReplaceAll(t, " ", "-") + ".txt", "nft list table " + t})
	}
	step := progress.Begin(ctx, "reading the host's network")
	defer step.End()
	for i, c := range all {
		step.Update("[%d/%d] %s", i+1, len(all), c.command)
		words := strings.Fields(c.command)
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput()
		cancel()
		text := append([]byte("$ "+c.command+"\n"), out...)
		if err != nil {
			text = fmt.Appendf(text, "\n%v\n", err)
		}
		list = append(list, File{c.file, text})
	}
	return list
}

// Pack writes the files as a compressed archive with one directory, without the passwords in URLs.
func Pack(w io.Writer, dir string, at time.Time, files []File) error {
	z := gzip.NewWriter(w)
	t := tar.NewWriter(z)
	for _, f := range files {
		f.Text = urls().ReplaceAllFunc(f.Text, redactURL)
		if err := t.WriteHeader(&tar.Header{Name: dir + "/" + f.Name, Mode: 0o600, Size: int64(len(f.Text)), ModTime: at}); err != nil {
			return fmt.Errorf("pack %s: %w", f.Name, err)
		}
		if _, err := t.Write(f.Text); err != nil {
			return fmt.Errorf("pack %s: %w", f.Name, err)
		}
	}
	if err := cmp.Or(t.Close(), z.Close()); err != nil {
		return fmt.Errorf("pack: %w", err)
	}
	return nil
}
