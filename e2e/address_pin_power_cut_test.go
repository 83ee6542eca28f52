//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

//tier:older-engines only these engines need pins
func TestPinSurvivesPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	if harness.Suite.Version.Major >= 29 {
		t.Skip("this engine needs no pins")
	}
	t.Run("container", func(t *testing.T) {
		t.Parallel()
		sweepPowerCuts(t, newContainerToPin, "address pin --yes db")
	})
	t.Run("service", func(t *testing.T) {
		t.Parallel()
		sweepPowerCuts(t, newServiceToPin, "address pin --yes db")
	})
}

// newCutProjectWithLAN has a range of one address, so that db also gets it after a cut that precedes the pin.
func newCutProjectWithLAN(t *testing.T) cutProject {
	t.Helper()
	p := newCutProject(t)
	p.e.WeftNetwork(t, "lan", append(onMacvlan, "--subnet", "198.51.100.0/24", "--gateway", "198.51.100.254", "--ip-range", "198.51.100.77/32")...)
	p.target = "198.51.100.77:80"
	return p
}

func newContainerToPin(t *testing.T) cutProject {
	t.Helper()
	p := newCutProjectWithLAN(t)
	p.e.Run(t, "db", "--network", "lan", "--restart", "always", "--volume", "/data")
	return p
}

func newServiceToPin(t *testing.T) cutProject {
	t.Helper()
	p := newCutProjectWithLAN(t)
	p.write(t, "compose.yaml", serviceWithVolume+"    networks: [lan]\nnetworks:\n  lan: {external: true}\n")
	p.compose(t, "up", "-d")
	return p
}
