package daemon

import "testing"

func TestOnlyManagedLocalPluginKeepsRegistration(t *testing.T) {
	for name, s := range map[string]Settings{"service": {}, "swarm": {managed: true, scope: scopeGlobal}, "local": {managed: true}} {
		if got := s.registrationIdentity(); (got != "") != (name == "local") {
			t.Errorf("%s has the identity %q", name, got)
		}
	}
}
