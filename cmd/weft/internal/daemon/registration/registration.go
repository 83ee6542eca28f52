// Package registration keeps the network driver's registration in Docker across restarts of the plugin.
//
// At each registration, Docker replaces its proxy for the driver. Since Docker 29, the endpoints of running containers
// are lost with the old proxy, which breaks docker network connect and disconnect. If GetCapabilities fails, Docker
// keeps the old proxy, which reaches the new process at the same socket. So the plugin declines that call if it has
// proof that this very dockerd process has a proxy.
//
// Entry points: [Open] and [Engines] for the plugin, and [ProofFile] for commands.
//
// Upstream: Docker 29.0.0, 29.6.0 (not 28.5.2): daemon/libnetwork/drivers/remote/driver.go, Register, newDriver.
package registration

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// ProofFile is the name of the proof in the state directory. Without it, the plugin registers at its next start. It is
// not a record, because Docker requests the capabilities before the databases are open.
const ProofFile = "engine-registration"

// Config holds the settings for Open.
type Config struct {
	State string // State is the state directory.
	// Identity is one line with everything that must be unchanged for an earlier registration to serve this process.
	// If it is empty, the plugin always registers.
	Identity string
	// SocketTable is the path of the kernel's list of unix sockets.
	SocketTable string
	Log         logrus.FieldLogger
}

// Keeper decides whether the plugin registers. The zero Keeper always does.
type Keeper struct {
	config Config

	mu        sync.Mutex // mu guards the file and the fields below.
	requested bool       // requested is set once Docker has requested the capabilities.
	declined  bool       // declined is set if the first request was declined.
	confirmed bool       // confirmed is set if Confirm has saved the proof since the last request.
}

// Open returns the Keeper of a starting plugin. It deletes a proof that does not hold, because this process will replace
// the registration that it describes.
func Open(c Config) *Keeper {
	k := &Keeper{config: c}
	if k.proofHolds() {
		return k
	}
	if err := os.Remove(k.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Log.WithError(err).Warn("could not delete the proof of an earlier registration in Docker")
	}
	return k
}

// Decline is called for each GetCapabilities, and reports whether it must fail. Only the first can: later ones come from
// a swarm's allocator or, with live-restore, from a new dockerd.
func (k *Keeper) Decline() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.confirmed = false
	if k.requested {
		return false
	}
	k.requested = true
	k.declined = k.proofHolds()
	return k.declined
}

// Declined reports whether this process has declined to register.
func (k *Keeper) Declined() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.declined
}

// Confirm saves the proof. Call it after a request that Docker sends only to a registered driver.
func (k *Keeper) Confirm() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.confirmed || k.config.Identity == "" {
		return
	}
	if err := k.saveProof(); err != nil {
		k.config.Log.WithError(err).Warn("could not save the proof of the registration in Docker; the next container start tries again")
		return
	}
	k.confirmed = true
}

func (k *Keeper) path() string { return filepath.Join(k.config.State, ProofFile) }

// saveProof writes the identity, and a line for each engine. It does not sync, because a proof ends with the boot.
func (k *Keeper) saveProof() error {
	lines := append([]string{k.config.Identity}, Engines(k.config.SocketTable)...)
	temporary := k.path() + ".new"
	if err := os.WriteFile(temporary, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		return err
	}
	return os.Rename(temporary, k.path())
}

// proofHolds reports whether the proof has this identity, and all its engines still run. It is unknown which of them
// has the plugin.
func (k *Keeper) proofHolds() bool {
	if k.config.Identity == "" {
		return false
	}
	text, err := os.ReadFile(k.path())
	if err != nil {
		return false
	}
	identity, engines, _ := strings.Cut(string(text), "\n")
	if identity != k.config.Identity || engines == "" {
		return false
	}
	running := Engines(k.config.SocketTable)
	for engine := range strings.SplitSeq(engines, "\n") {
		if !slices.Contains(running, engine) {
			return false
		}
	}
	return true
}

// engineListener matches the inode and path of the listening socket that each dockerd opens under a random name.
var engineListener = lazyregexp.New(`(?m) 00010000 0001 01 +(\d+ /.*/libnetwork/[0-9a-f]{12}\.sock)$`)

// Engines identifies the dockerd processes in the kernel's list of unix sockets, without connecting to them. A dockerd
// appears there only after it has started its plugins.
func Engines(socketTable string) (list []string) {
	table, err := os.ReadFile(socketTable)
	if err != nil {
		return nil
	}
	for _, match := range engineListener().FindAllSubmatch(table, -1) {
		list = append(list, string(match[1]))
	}
	return list
}
