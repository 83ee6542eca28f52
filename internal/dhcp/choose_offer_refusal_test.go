package dhcp

import (
	"strings"
	"testing"
)

// weft doctor takes the clauses after the first one of a start error for weft's own remedy.
func TestServersReasonStaysInOneClause(t *testing.T) {
	err := new(exchange).refusal("an address", Lease{}, "no; try later")
	if !strings.HasSuffix(err.Error(), ": no, try later") {
		t.Errorf("got %q", err)
	}
}
