package main

import (
	"strings"
	"testing"
)

func TestCommentsOnSettingsGoToStandardError(t *testing.T) {
	var out, errs strings.Builder
	p := program{out: &out, err: &errs}
	err := p.printSettings([]string{"# meaning", "KEY=a#b"})
	if err != nil || out.String() != "KEY=a#b\n" || errs.String() != "# meaning\n" {
		t.Errorf("standard output %q, standard error %q, %v", out.String(), errs.String(), err)
	}
}
