package migrate

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

func TestMigrationRefusesToOpenPortsOrNetworks(t *testing.T) {
	internal := compare.Network{Driver: "bridge", Internal: true, Labels: map[string]string{labelPrefix + "project": "shop"}}
	for want, text := range map[string]string{
		"weft would open them": "services: {web: {networks: {lan: {}}, ports: ['80:80']}}\nnetworks: {lan: {driver: macvlan}}",
		"is internal, but not": "services: {web: {}}",
	} {
		c, err := parseConfig([]byte("name: shop\n" + text))
		if err != nil {
			t.Fatal(err)
		}
		p := Plan{config: c, options: Options{Driver: "weft:latest"}}
		err = p.chooseNetworks(t.Context(), map[string]compare.Network{"shop_default": internal})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestPortThatIsOnlyInTheFilesIsADifference(t *testing.T) {
	c := config{Services: map[string]service{"web": {Ports: []port{{Published: "8080"}}}}}
	var k engine.Container
	k.Service = "web"
	if got := c.difference(k, image{}); got != "its ports" {
		t.Errorf("got %q", got)
	}
}

func TestGuardedStepDoesNotRunAfterFailedCheck(t *testing.T) {
	lost := errors.New("volume lost")
	start := steps.Check(func(context.Context) error { return errors.New("started") })
	list := guarded(func(context.Context) error { return lost }, []steps.Step{start})
	if err := list[0].Do(t.Context()); !errors.Is(err, lost) {
		t.Errorf("got %v", err)
	}
}
