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

func TestPinPlanDoesNotWarnOfChangingAddresses(t *testing.T) {
	p := &Plan{options: Options{pinArgs: []string{"address", "pin", "web"}}, containers: []container{{}}}
	if got := strings.Join(p.describeContainers(), "\n"); got == "" || strings.Contains(got, "may change") {
		t.Errorf("plan %q, want the containers without a warning about addresses", got)
	}
}
