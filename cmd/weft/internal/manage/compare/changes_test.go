package compare

import "testing"

func TestLostRuleIsTheSameChangeWhomeverItNames(t *testing.T) {
	cause := ", because " + lostRuleSubject("-d 172.18.0.2 -j DROP", "proxy")
	for line, want := range map[string]bool{
		"Opens: the containers of proxy may reach" + cause:                true,
		"Closes: web may no longer reach" + cause:                         false,
		"Opens: web may reach, because " + lostRuleSubject("-j X", "lan"): false,
	} {
		if got := SameChange("Opens: web may reach"+cause, line); got != want {
			t.Errorf("%s: got %t", line, got)
		}
	}
}

func TestClosingNeedsConsentUnlessOnlyOpeningsCount(t *testing.T) {
	closes, opens := []string{"Changes: a", "Closes: b"}, []string{"Opens: c"}
	if !AnyNeedsConsent(closes, false) || AnyNeedsConsent(closes, true) || !AnyNeedsConsent(opens, true) {
		t.Error("want consent for each opening, and for a closing unless only openings count")
	}
}
