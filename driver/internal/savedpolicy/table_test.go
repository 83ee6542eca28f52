package savedpolicy

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestCompatibleSavedPoliciesKeepReleasedFields(t *testing.T) {
	compattest.Stored(t, "saved-policy", entry{})
}

func TestOnlyContainersOfOwnComposeServiceShareKey(t *testing.T) {
	e := entry{Project: "shop"}
	for name, want := range map[string]string{
		"shop-web-1": "shop-web-N", "shop-web-run-012345678901": "shop-web-N", "shop_web_12": "shop_web-N",
		"shopping-web-1": "shopping-web-1", "node-1": "node-1", "shop": "shop", "": "",
	} {
		if got := e.containerKey(name); got != want {
			t.Errorf("%q has the key %q, want %q", name, got, want)
		}
	}
}
