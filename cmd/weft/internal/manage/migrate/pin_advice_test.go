package migrate

import (
	"strings"
	"testing"
)

func TestPinAdviceHasNoFlagOfMigrate(t *testing.T) {
	p := &Plan{options: Options{pinArgs: []string{"address", "pin", "web"}}}
	if got := p.differenceAdvice(container{}, "its environment", ""); strings.Contains(got, "--env-file") {
		t.Errorf("advice with a flag that weft address pin lacks: %s", got)
	}
}
