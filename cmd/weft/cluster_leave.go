package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/terminal"
)

const clusterLeaveHelp = `Take this host out of its cluster. Remove its overlay and routed networks first, and those with
space=. All other hosts must be on, or forgotten.

The host hands its blocks of addresses to the others, which forget it. It drops the cluster's keys,
and the settings JOIN, PEERS and SECRET. If the command is killed, repeat it.`

// leaveCluster implements `weft cluster leave`.
func (p program) leaveCluster(ctx context.Context, find func() (string, error)) error {
	socket, err := find()
	if err != nil {
		return err
	}
	var left daemon.LeaveResponse
	if err := admin.Post(ctx, socket, admin.PathLeave, struct{}{}, &left); err != nil {
		return p.adviseFor(socket, err)
	}
	for _, host := range left.Unconfirmed {
		line := fmt.Sprintf("host %s has not confirmed; upgrade weft there if it is older, and run there: weft cluster forget %s", host, left.Name)
		_, _ = fmt.Fprintln(p.err, "weft: "+terminal.Printable(line))
	}
	result := "This host is in no cluster now."
	names := strings.Join(left.Settings, " and ")
	state := filepath.Dir(socket)
	switch {
	case len(left.Settings) == 0:
	case filepath.Base(state) != "propagated-mount":
		result += fmt.Sprintf(" Remove %s from /etc/default/weft. Then: systemctl restart weft", names)
	default:
		pluginID := filepath.Base(filepath.Dir(state))
		if err := p.clearClusterSettings(ctx, pluginID, left.Settings); err != nil {
			return fmt.Errorf("cluster leave: clear %s: %w; repeat this command", names, err)
		}
	}
	_, err = fmt.Fprintln(p.out, result)
	return err
}

// finishLeave completes a `weft cluster leave` that was killed before it cleared JOIN, which the plugin ignores until
// then. The plugin must have that setting.
func (p program) finishLeave(ctx context.Context, socket string) error {
	const anyVNI = 1
	survey, err := networkDriver{socket: socket}.survey(ctx, anyVNI)
	if err == nil && !survey.Clustered {
		return p.leaveCluster(ctx, func() (string, error) { return socket, nil })
	}
	return nil
}

// clearClusterSettings restarts a managed plugin that has left its cluster, without the named settings.
func (p program) clearClusterSettings(ctx context.Context, pluginID string, names []string) error {
	host, plugin, err := p.pluginToSet(ctx, pluginID, p.stepRunner(false))
	if err != nil {
		return err
	}
	change := settings.Change{Values: settings.Values{}, LeftCluster: true}
	for _, name := range names {
		change.Values[name] = ""
	}
	_, err = host.Apply(ctx, plugin, change)
	return err
}
