//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
