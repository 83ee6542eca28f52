package ipam

import (
	"flag"
	"os"
	"testing"

	"github.com/weftnet/weft/internal/tiertest"
	"github.com/weftnet/weft/internal/waittest"
)

func TestMain(m *testing.M) {
	if !tiertest.All() { // the short form of the sweeps with random calls; the command line overrides it
		_ = flag.Set("rapid.checks", "10") // it is a number
		_ = flag.Set("rapid.seed", "1")
	}
	os.Exit(waittest.Run(m))
}
