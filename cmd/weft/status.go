package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// status implements `weft status`.
func (p program) status() *cobra.Command {
	c := &cobra.Command{
		Use: "status [" + strings.Join(hoststatus.Sections, "|") + "]...", Short: "Show networks, endpoints, pools and other hosts",
		ValidArgs: hoststatus.Sections, Args: func(_ *cobra.Command, args []string) error {
			for _, w := range args {
				if !slices.Contains(hoststatus.Sections, w) {
					return fmt.Errorf("status of %q: unknown; choose from %s", w, strings.Join(hoststatus.Sections, ", "))
				}
			}
			return nil
		},
	}
	var v statusView
	c.Flags().BoolVar(&v.json, "json", false, "print the full status as JSON")
	c.Flags().StringVarP(&v.output, "output", "o", "", "wide (all tables and columns), json or yaml")
	c.Flags().StringArrayVarP(&v.filters, "filter", "f", nil, "only what matches KEY=VALUE: "+strings.Join(hoststatus.Filters, ", "))
	watch := c.Flags().BoolP("watch", "w", false, "print again every two seconds")
	find := p.socketsFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		v.output = input.Keyword(v.output)
		if !slices.Contains([]string{"", "wide", "json", "yaml"}, v.output) {
			return usageErrorf("--output %s: unknown; choose from wide, json, yaml", v.output)
		}
		if v.json {
			v.output = "json"
		}
		if _, err := hoststatus.Empty().Only(v.filters); err != nil {
			return usageError{err}
		}
		v.Sections, v.Wide = words, v.output == "wide" // JSON and YAML output ignores the selection of sections.
		sockets, err := find()
		if err != nil {
			return err
		}
		err = p.showStatus(c.Context(), sockets, v)
		for *watch && c.Context().Err() == nil {
			progress.Stop(c.Context())
			if !supervise.Sleep(c.Context(), 2*time.Second) {
				return nil
			}
			p.clear()
			if err = p.showStatus(c.Context(), sockets, v); err != nil && c.Context().Err() == nil {
				_, _ = fmt.Fprintf(p.adviceOut(), "\n%s\n", terminal.Printable(err.Error()))
			}
		}
		return err
	}
	return c
}

// statusView holds the output options of `weft status`.
type statusView struct {
	hoststatus.Form
	json    bool
	output  string // output is "", wide, json or yaml.
	filters []string
}

// showStatus prints the status of one or more plugins on this host.
func (p program) showStatus(ctx context.Context, sockets []string, v statusView) error {
	var failures []error
	var found []any
	text := v.output == "" || v.output == "wide"
	overview := v.output == "" && len(v.Sections) == 0 && p.onTerminal()
	if text && p.onTerminal() {
		p.printUnfinishedMoves(ctx)
	}
	var inventory listing.Inventory
	var err error
	someTables := text && len(v.Sections) > 0 && len(v.filters) == 0
	if someTables {
		inventory.Networks, err = p.networkNames(ctx, false)
	} else {
		inventory, err = p.engineInventory(ctx, slices.ContainsFunc(v.filters, filtersByName))
	}
	if err != nil {
		return err
	}
	if overview {
		v.Containers = inventory.Containers
	}
	for i, s := range sockets {
		h, err := p.fetchStatus(ctx, s)
		if len(sockets) > 1 && text {
			_, _ = fmt.Fprintf(p.out, "%s%s:\n", strings.Repeat("\n", min(i, 1)), terminal.Printable(pluginTitle(s, h.Instance)))
		}
		if err == nil {
			h.SetNames(inventory.Networks, inventory.ContainerNames())
			if someTables && inventory.Networks != nil && (h.NamesContainers(v.Form) || statusError(h) != nil) {
				err = p.addContainerNames(ctx, &h)
			}
		}
		if err == nil {
			h, err = h.Only(p.withNetworkWords(ctx, v.filters))
		}
		if err == nil && text {
			err = p.printStatus(h, v.Form)
		}
		if err == nil {
			found, err = append(found, h), statusError(h)
			if err != nil && overview && h.Phase == hoststatus.Serving {
				err = errors.New("something is wrong; see the errors above")
			}
		}
		failures = append(failures, err)
	}
	if !text && len(found) > 0 {
		var all any = found
		if len(sockets) == 1 {
			all = found[0]
		}
		failures = append(failures, p.printDocument(all, v.output == "yaml"))
	}
	return errors.Join(failures...)
}

// printUnfinishedMoves tells of interrupted moves and updates. The plugin does not know them.
func (p program) printUnfinishedMoves(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // The directories are also found while Docker hangs.
	defer cancel()
	for _, finding := range doctor.UnfinishedMoves(p.dataRoots(ctx)) {
		_, _ = fmt.Fprintf(p.adviceOut(), "%s\n\n", terminal.Printable(finding.String()))
	}
}

// printStatus prints a plugin's status as text. Unless the form is wide, it fits the terminal.
func (p program) printStatus(h hoststatus.Host, form hoststatus.Form) error {
	if !form.Wide {
		form.Width = layout.Width(p.out)
	}
	var text strings.Builder
	_ = h.Print(&text, form)                    // writing to a memory buffer cannot fail
	withPaths := p.withPagePaths(text.String()) // The paths lengthen the lines, so they come before wrapping.
	_, err := fmt.Fprint(p.dataOut(), layout.Wrap(terminal.Printable(withPaths), form.Width))
	return err
}

// filtersByName reports whether a filter selects a network or a container by something other than a hexadecimal ID.
func filtersByName(filter string) bool {
	const shortIDLength = 12
	key, value, _ := strings.Cut(filter, "=")
	isID := len(value) >= shortIDLength && strings.Trim(value, "0123456789abcdef") == ""
	return (key == "network" || key == "container") && !isID
}

// withNetworkWords returns the filters with the words by which commands find their networks.
func (p program) withNetworkWords(ctx context.Context, filters []string) (list []string) {
	for _, filter := range filters {
		if name, ok := strings.CutPrefix(filter, "network="); ok {
			filter = "network=" + p.networkWord(ctx, name)
		}
		list = append(list, filter)
	}
	return list
}

// pluginTitle returns a plugin's name in Docker and its instance name, or the socket if both are unknown.
func pluginTitle(socket, instance string) string {
	var names []string
	if p, err := engine.ReadPlugin(filepath.Dir(filepath.Dir(socket))); err == nil {
		names = append(names, p.Name)
	}
	if instance != "" {
		names = append(names, "instance "+instance)
	}
	return cmp.Or(strings.Join(names, ", "), socket)
}

// statusError returns the findings of severity Error, which make the command exit with 1.
func statusError(h hoststatus.Host) error {
	var errs []error
	for _, f := range h.Findings() {
		if f.Severity == health.Error {
			errs = append(errs, errors.New(f.String()))
		}
	}
	return errors.Join(errs...)
}
