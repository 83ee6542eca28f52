package daemon

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

const (
	// duidKey is the key of the host's DUID. The IPAM creates it when it is first needed.
	duidKey = "ipam/duid"
	// formerDUIDsKey is the key of the DUIDs that this state had on other machines. The record exists until the user has
	// adopted an identity, or decided to keep the new one.
	formerDUIDsKey    = "host/former-duids"
	dhcpClientsPrefix = "ipam/dhcp-clients/"
)

// deriveDUID returns the DUID of an installation on a board, or nil if board is "".
func deriveDUID(board string, s Settings) []byte {
	if board == "" {
		return nil
	}
	return dhcp.DeriveDUID(board, s.instance, dataRoot(s.state))
}

// renewDUID replaces the DUID of a copy, or at the user's request. The new one is random, because another host may have
// this board's. Only the copy of a disk without a DUID still derives its own. A call may be repeated.
func renewDUID(ctx context.Context, db *store.Bolt, copied bool) error {
	old, err := optionalValue(ctx, db, duidKey)
	if err != nil || copied && old == "" {
		return err
	}
	if err := leases.ForgetIdentity(ctx, db, copied); err != nil {
		return err
	}
	return db.Set(ctx, duidKey, dhcp.RandomDUID())
}

// dataRoot returns the path of Docker's data root within its file system. The service has none, and uses its state
// directory instead.
func dataRoot(state string) string {
	if dir := managedPluginDir(state); dir != "" {
		return escapeAsMountinfo(filepath.Dir(filepath.Dir(dir)))
	}
	return filepath.Clean(state)
}

// escapeAsMountinfo spells a path as /proc/self/mountinfo does. The DUID is derived from that spelling.
func escapeAsMountinfo(path string) string {
	return strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(path)
}

func readFormerDUIDs(ctx context.Context, db *store.Bolt) (dhcp.DUIDList, error) {
	value, err := optionalValue(ctx, db, formerDUIDsKey)
	return dhcp.DecodeDUIDList([]byte(value)), err
}

// saveFormerDUID adds the present DUID to the former ones, if a DHCP server may know it. It may be repeated.
func saveFormerDUID(ctx context.Context, db *store.Bolt) error {
	id, err := optionalValue(ctx, db, duidKey)
	if err != nil || id == "" {
		return err
	}
	used, err := hasUsedDHCP(ctx, db)
	if err != nil || !used {
		return err
	}
	former, err := readFormerDUIDs(ctx, db)
	if err != nil {
		return err
	}
	return db.Set(ctx, formerDUIDsKey, former.With([]byte(id)).Encode())
}

// hasUsedDHCP reports whether there is a DHCP pool, or a DHCP client of a removed one.
func hasUsedDHCP(ctx context.Context, db *store.Bolt) (bool, error) {
	clients, err := db.List(ctx, dhcpClientsPrefix)
	if err != nil {
		return false, err
	}
	pools, err := db.List(ctx, poolPrefix+space.Leased("", 1))
	return len(clients)+len(pools) > 0, err
}

func forgetFormerDUIDs(ctx context.Context, db *store.Bolt) error {
	err := db.Delete(ctx, formerDUIDsKey)
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

// identity handles `weft identity`.
func (p *components) identity(ctx context.Context, _ struct{}) (any, error) {
	return p.ipam.HostIdentity(ctx)
}

// adoptIdentity handles `weft identity adopt`. It returns the addresses of the containers that need a restart.
func (p *components) adoptIdentity(ctx context.Context, other ipam.HostIdentity) (any, error) {
	m, err := readMachine(ctx, p.weft)
	if err != nil {
		return nil, err
	}
	if m.Renew {
		return nil, errors.New("`weft cluster new-id` replaces the identity at the plugin's next start; run `weft set --restart` first")
	}
	outdated, err := p.ipam.AdoptHostIdentity(ctx, other)
	if err != nil {
		return nil, err
	}
	return outdated, forgetFormerDUIDs(ctx, p.weft)
}

// keepIdentity handles `weft identity keep`.
func (p *components) keepIdentity(ctx context.Context, _ struct{}) (any, error) {
	return "This host keeps its present identity.", forgetFormerDUIDs(ctx, p.weft)
}
