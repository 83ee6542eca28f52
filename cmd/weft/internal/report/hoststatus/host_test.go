package hoststatus

import (
	"encoding/json"
	"strings"
	"testing"
)

// A plugin that is recovering or has failed serves this status. Scripts loop over its lists.
func TestEmptyStatusHasNoNullInJSON(t *testing.T) {
	t.Parallel()
	text, err := json.Marshal(Empty())
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "null") {
		t.Errorf("a list is null: %s", text)
	}
}
