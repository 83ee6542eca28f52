package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestSecretComesFromStandardInput(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ args, input, want string }{
		{"PEERS=a SECRET=-", "two words \n", "map[PEERS:a SECRET:two words ]"},
		{"SECRET=-", "\ufeffsaved on Windows\r\n", "map[SECRET:saved on Windows]"},
		{"STORE_PASSWORD=-", "without a line end", "map[STORE_PASSWORD:without a line end]"},
		{"SECRET=given", "unread", "map[SECRET:given]"},
		{"SECRET=-", "", "to reset the setting, write SECRET="},
		{"SECRET=-", "one\ntwo\n", "on one line"},
		{"SECRET=- STORE_PASSWORD=-", "one\n", "only one value"},
	} {
		given, err := program{in: strings.NewReader(c.input)}.parseSettings(t.Context(), strings.Fields(c.args))
		if got := fmt.Sprint(map[string]string(given), err); !strings.Contains(got, c.want) {
			t.Errorf("%s with the input %q: got %s, want %s", c.args, c.input, got, c.want)
		}
	}
}
