package portreader

import (
	"fmt"
	"testing"
)

func TestOnlyRulesWithTheCommentOfUFWDockerCount(t *testing.T) {
	var saved string
	for _, r := range [][2]string{
		{"172.18.0.2 any 0.0.0.0/0", "allow shop-web-1 80/tcp shop_default"},
		{"fd00::2 any ::/0", "allow shop-web-1/v6 80/tcp shop_default"},
		{"172.18.0.3 any 0.0.0.0/0", "for shop-db-1"},
		{"172.18.0.4 any 0.0.0.0/0", "allow the office to print"},
	} {
		saved += fmt.Sprintf("### tuple ### route:allow tcp 80 %s in comment=%x\n-A ufw-user-forward -j ACCEPT\n\n", r[0], r[1])
	}
	if got := fmt.Sprint(parseUFWDockerRules(saved)); got != "[{shop-web-1 tcp 80 172.18.0.2} {shop-web-1 tcp 80 fd00::2}]" {
		t.Errorf("got %s", got)
	}
}
