package daemon

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/report/statefiles"
)

// logMissingStateFiles names the tokens, certificates and sockets that were deleted with the previous installation.
func (p *components) logMissingStateFiles(ctx context.Context, state string, log logrus.FieldLogger) {
	status, err := p.driver.Status(ctx)
	if err != nil {
		log.WithError(err).Warn("cannot check which files the networks need; run `weft doctor`")
		return
	}
	needs := statefiles.Of(status.Networks, p.ipam.Status(ctx).Pools)
	for _, finding := range statefiles.Dir(state).Missing(needs) {
		// The finding's own command has the directory's path inside the plugin, which is of no use on the host.
		log.Warn(finding.Doing("`weft doctor` shows how to put it back").String())
	}
}
