package install

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/handover"
)

// KeepPortsVisible keeps the upgraded plugin from giving an overlay egress=driver if a program such as Traefik reads
// the ports of its containers from Docker. The plugin cannot see that.
func (in Installation) KeepPortsVisible(ctx context.Context, plugin *engine.Managed) {
	socket := settings.AdminSocket(plugin)
	var host hoststatus.Host
	_ = admin.Get(ctx, socket, admin.PathStatus, &host) // The upgrade has just waited for this answer, and reports its lack.
	bypassed := slices.DeleteFunc(host.Networks, func(n status.Network) bool { return len(n.BypassedLimits) == 0 })
	if len(bypassed) == 0 {
		return
	}
	if err := in.keepEngineEgress(ctx, socket, bypassed); err != nil {
		in.Host.Warn(fmt.Sprintf("overlays with a policy may hide their ports from programs such as Traefik: %v; see weft doctor", err))
	}
}

func (in Installation) keepEngineEgress(ctx context.Context, socket string, networks []status.Network) error {
	containers, err := in.Host.Docker.Containers(ctx)
	if err != nil {
		return err
	}
	readers := portreader.ByNetwork(containers)
	for _, n := range networks {
		if readers[n.ID] == "" {
			continue
		}
		req := handover.ImportRequest{Network: n.ID, State: handover.State{KeepsEngineEgress: true}}
		if err := admin.Post(ctx, socket, admin.PathImport, req, new(struct{})); err != nil {
			return err
		}
	}
	return nil
}
