package composefile

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	pinOnLAN  = "services: {web: {networks: {lan: {ipv4_address: 10.0.0.2}}}}"
	pinOnBack = "services: {web: {networks: {back: {ipv4_address: 10.0.1.2}}}}"
)

func mustSet(t *testing.T, a Author, text, settings string) string {
	t.Helper()
	edited, err := a.Set(text, settingsOf(t, settings))
	if err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return edited
}

func TestPinsAreSetAndRevertedInEachFormOfNetworks(t *testing.T) {
	for _, layout := range []string{
		services,
		services + "    networks: [lan, back] # both\n",
		services + "    networks:\n    - lan # first\n\n    # second\n    - 'back'\n    user: x\n",
		services + "    networks:\n      - back\n      - lan\n",
		services + "    networks:\n      lan:\n      back: {aliases: [www]}\n",
		"services:\n  web: {image: nginx, networks: [lan, back]}\n",
		"x-n: &n [lan, back]\n" + services + "    networks: *n\n",
		"x-n: &n\n  lan:\n  back:\n" + services + "    networks: *n\n",
		"x-s: &s\n  networks: [lan, back]\n" + services + "    <<: *s\n  db: *s\n",
	} {
		for _, text := range []string{layout, strings.ReplaceAll(layout, "\n", "\r\n"), strings.TrimSpace(layout)} {
			both := mustSet(t, Pin, mustSet(t, Pin, text, pinOnLAN), pinOnBack)
			if Pin.Revert(both) != text || Migrate.Revert(both) != both {
				t.Errorf("%q became %q, and then %q", text, both, Pin.Revert(both))
			}
			one, err := Pin.RevertOnly(both, settingsOf(t, pinOnLAN))
			if want := mustSet(t, Pin, text, pinOnBack); one != want {
				t.Errorf("without one pin: %q, %v; want %q", one, err, want)
			}
		}
	}
}

func TestStoredPinMarksAreWrittenAndReverted(t *testing.T) {
	const original = services + "    networks: [lan]\n"
	const stored = services + `    networks: # expanded by weft address pin from: networks: [lan]
      lan: # converted by weft address pin from:       - lan # copied by weft address pin
        ipv4_address: 10.0.0.2 # added by weft address pin
`
	if diff := cmp.Diff(stored, mustSet(t, Pin, original, pinOnLAN)) + cmp.Diff(original, Pin.Revert(stored)); diff != "" {
		t.Error(diff)
	}
}

func TestEachAuthorRevertsOnlyItsOwnLines(t *testing.T) {
	migrated := mustSet(t, Migrate, "services:\n  web: {networks: [lan]}\n", "services: {web: {labels: {a: b}}}")
	both := mustSet(t, Pin, migrated, pinOnLAN)
	if diff := cmp.Diff(migrated, Pin.Revert(both)); diff != "" {
		t.Error(diff)
	}
	pinned := Migrate.Revert(both)
	if diff := cmp.Diff(settingsOf(t, pinOnLAN), settingsOf(t, pinned)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff("services:\n  web:\n    networks:\n      - lan\n", Pin.Revert(pinned)); diff != "" {
		t.Error(diff)
	}
}
