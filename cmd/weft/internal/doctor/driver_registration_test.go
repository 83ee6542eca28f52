package doctor

import "testing"

func TestUnregisteredDriverNamesThePluginToRestart(t *testing.T) {
	for driver, want := range map[string]string{"weft:latest": "weft set --restart", "lab:latest": "weft set --restart --plugin lab"} {
		got := Facts{Unregistered: []string{driver}}.run(checkDriverRegistration)
		if len(got) != 1 || got[0].Do != want {
			t.Errorf("%s: %v, want the remedy %q", driver, got, want)
		}
	}
}
