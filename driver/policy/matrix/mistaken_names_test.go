package matrix

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/policy"
)

func TestNamesInPlaceOfGroupsAreFound(t *testing.T) {
	members := []Member{
		{Endpoint: "e1", Names: []string{"jobs"}},
		{Endpoint: "e2", Names: []string{"shop-cache-1"}},
		{Names: []string{"shop-mail_relay-2"}, Host: "h2"},
		{Endpoint: "e3", Names: []string{"shop-db-1"}, Groups: []string{"shop_db"}},
		{Endpoint: "e4", Names: []string{"cam"}, Groups: []string{"_cam"}},
		{Endpoint: "e5", Names: []string{"web"}, Groups: []string{"web"}},
		{Endpoint: "e6", Names: []string{"shop-pg-admin-1"}},
	}
	services := map[string]Service{"e1": {"shop", "Worker"}, "e2": {"shop", "cache"}, "e3": {"shop", "db"}, "e6": {"shop", "pg-admin"}}
	const byServices = "policy=closed; allow worker -> cache tcp 6379"
	for _, c := range []struct {
		name, present, next string
		want                Mistaken
	}{
		{"services", "policy=open", byServices, Mistaken{Words: []string{"cache", "worker"}, Ungrouped: true, Cuts: true}},
		{"container", "policy=open", "policy=closed; allow lan -> jobs", Mistaken{Words: []string{"jobs"}, Ungrouped: true, Cuts: true}},
		{"egress", "policy=open", "allow cache -> internet tcp 443", Mistaken{Words: []string{"cache"}, Ungrouped: true, Cuts: true}},
		{"other host", "policy=open", "policy=closed; allow web -> mail_relay", Mistaken{Words: []string{"mail_relay"}, Ungrouped: true, Cuts: true}},
		{"not yet recreated", "policy=open", "policy=closed; allow web -> shop_worker", Mistaken{Words: []string{"shop_worker"}, Ungrouped: true, Cuts: true}},
		{"without the project", "policy=open", "policy=closed; allow web -> db", Mistaken{Words: []string{"db"}, Instead: []string{"shop_db"}, Cuts: true}},
		{"closed already", "policy=closed", byServices, Mistaken{Words: []string{"cache", "worker"}, Ungrouped: true}},
		{"another rule allows it", "policy=open", byServices + "; allow * -> *", Mistaken{Words: []string{"cache", "worker"}, Ungrouped: true}},
		{"deny", "policy=open", "deny worker -> any", Mistaken{Words: []string{"worker"}, Ungrouped: true}},
		{"group of a later container", "policy=open", "policy=closed; allow web -> api", Mistaken{}},
		{"another project that does not run", "policy=open", "policy=closed; allow web -> blog_db", Mistaken{}},
		{"the end of a service's name", "policy=open", "policy=closed; allow admin -> web", Mistaken{}},
		{"lost group", "policy=open", "policy=closed; allow web -> cam", Mistaken{}},
	} {
		next, err := policy.Parse(c.next)
		if err != nil {
			t.Fatal(err)
		}
		got := Network{Policy: c.present, Members: members}.MistakenNames(next, services)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
}
