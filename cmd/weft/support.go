package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// support implements `weft support`.
func (p program) support() *cobra.Command {
	c := &cobra.Command{
		Use: "support [FILE]", Short: "Write one archive for a bug report, without secrets", Args: argCount(0, 1),
		Long: `Write one archive (tar.gz) for a bug report: the findings of weft doctor, the status, settings and last
log lines of the plugin, Docker's networks and containers by name, and this host's links, addresses,
routes and nftables of weft. It has no passwords and no keys.`,
	}
	mask := c.Flags().Bool("mask", false, "replace MAC addresses and public addresses")
	find := p.socketsFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		now := time.Now()
		dir := "weft-support-" + now.UTC().Format("20060102-150405")
		path := dir + ".tar.gz"
		if len(words) > 0 {
			path = words[0]
		}
		out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return fmt.Errorf("write the archive: %w", err)
		}
		files, err := p.supportFiles(c.Context(), find)
		if *mask {
			doctor.Mask(files)
		}
		if err == nil {
			err = doctor.Pack(out, dir, now, files)
		}
		if err = errors.Join(err, out.Close()); err != nil {
			_ = os.Remove(path) // Remove the incomplete archive.
			return err
		}
		_, err = fmt.Fprintf(p.out, "%s has %d files; look through them before you publish it\n", path, len(files))
		return err
	}
	return c
}

// supportFiles returns the files of the archive. If a source does not respond, its file holds the error.
func (p program) supportFiles(ctx context.Context, find func() ([]string, error)) ([]doctor.File, error) {
	f, err := p.collectFacts(ctx, find)
	if err != nil {
		return nil, err
	}
	var text strings.Builder
	d := documentOf(ctx, f)
	if err := d.Print(&text); err != nil {
		return nil, err
	}
	files := []doctor.File{
		{Name: "version.txt", Text: fmt.Appendf(nil, "weft %s (commit %s), kernel %s\n", version, commit, f.Host.Kernel)},
		{Name: "doctor.txt", Text: []byte(text.String())},
	}
	add := func(name string, v any) error {
		b, err := json.MarshalIndent(v, "", "  ")
		files = append(files, doctor.File{Name: name, Text: append(b, '\n')})
		return err
	}
	if err := cmp.Or(add("doctor.json", d), add("docker.json", f.Engine)); err != nil {
		return nil, err
	}
	for i, x := range f.Plugins {
		if x.Socket == "" {
			continue // No plugin was found, which doctor.txt reports.
		}
		name := fmt.Sprintf("plugin%d-", i+1)
		if err := cmp.Or(add(name+"status.json", x.Host), add(name+"settings.json", x.Settings)); err != nil {
			return nil, err
		}
		log := program{out: &text}
		text.Reset()
		if err := log.showLogs(ctx, x.Socket, 1000, false); err != nil {
			fmt.Fprintln(&text, err)
		}
		files = append(files, doctor.File{Name: name + "log.txt", Text: []byte(text.String())})
	}
	files = append(files, f.Shown(ctx)...)
	if ctx.Err() != nil {
		return nil, steps.Interrupted(ctx)
	}
	return files, nil
}
