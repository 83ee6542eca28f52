package project

import (
	"fmt"
	"strings"
	"testing"
)

func parseNetwork(t *testing.T, definition string) config {
	t.Helper()
	c, err := parseConfig([]byte("name: shop\nservices: {web: {}}\nnetworks: {default: " + definition + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestUndoAdvisesOnPinsOfNetworksThatLeaveWeft(t *testing.T) {
	const text = "services:\n  web:\n    networks:\n      default:\n        ipv4_address: 10.0.0.2 # added by weft address pin\n"
	for definition, want := range map[string]string{
		"{ipam: {config: [{subnet: 10.0.0.0/24}]}}": "sudo weft address forget 10.0.0.2] <nil>",
		"{}":               "first type: sudo weft address pin --undo --network shop_default",
		"{external: true}": "[] <nil>",
		"{driver: weft}":   "[] <nil>",
	} {
		notes, err := pinsAfterUndo([]userFile{{text: text}}, parseNetwork(t, definition), "sudo ")
		if got := fmt.Sprint(notes, err); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %s, want %s", definition, got, want)
		}
	}
}

func TestUndoAdvisesOnDriversWithoutMarks(t *testing.T) {
	for definition, want := range map[string]string{
		"{driver: alias, ipam: {driver: alias}}":       `"driver: bridge" there and "driver: default" under its ipam`,
		"{driver: weft, driver_opts: {mode: macvlan}}": `"driver: macvlan" there, and repeat`,
		"{driver: weft, driver_opts: {mode: overlay}}": "[]",
		"{driver: overlay}":                            "[]",
	} {
		if got := fmt.Sprint(parseNetwork(t, definition).Networks["default"].undoByHand()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", definition, got, want)
		}
	}
}
