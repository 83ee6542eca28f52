package generatedname

import "testing"

func TestOnlyGeneratedNamesMatch(t *testing.T) {
	for name, want := range map[string]bool{
		"focused_turing": true, "zen_bell3": true, "shop-web-run-0123456789ab": true, "shop_web_run_0123456789ab": true,
		"": false, "web": false, "home_assistant": false, "elastic_search": false, "door_bell": false,
		"shop-web-pre_start-0": true, "job-shop.backup-1-0123456789ab": true, "pre_start-0": false, "job-runner-1": false,
		"shop-run-1": false, "focused_turing_1": false,
	} {
		if got := Match(name); got != want {
			t.Errorf("%q: %t, want %t", name, got, want)
		}
	}
}
