package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestChangeDomains(t *testing.T) {
	for _, c := range []struct {
		words  string
		remove bool
		want   string
	}{
		{"*.Shop.test. backend", false, "[backend old.test shop.test] <nil>"},
		{"old.test", true, "[backend] <nil>"},
		{"dev", false, "write dev.internal"},
		{"other", true, "does not send it"},
		{"", true, "--remove takes a domain"},
	} {
		if got := fmt.Sprintln(changeDomains([]string{"backend", "old.test"}, strings.Fields(c.words), c.remove)); !strings.Contains(got, c.want) {
			t.Errorf("%q: %s, want %s", c.words, got, c.want)
		}
	}
}
