package engine

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/weftnet/weft/internal/testutil/enginetest"
)

func TestOnlyWantedContainersAreInspected(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/containers/json", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `[{"Id":"1","Names":["/app/store","/db"],"State":"running"},
			{"Id":"2","Names":["/app"],"State":"paused"}, {"Id":"3","Names":["/gone"],"State":"exited"}]`)
	})
	mux.HandleFunc("/containers/1/json", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `{"Id":"1","Name":"/db","State":{"Running":true,"Pid":7}}`)
	})
	mux.HandleFunc("/containers/2/json", func(http.ResponseWriter, *http.Request) { t.Error("app was inspected") })
	client := NewClient(enginetest.Serve(t, mux))

	list, err := client.ListAndInspect(t.Context(), nil, func(c Container) bool { return c.Name != "app" })
	got := ""
	for _, c := range list {
		got += fmt.Sprintln(c.Name, c.State.Running, c.State.Pid, c.HostConfig.Links)
	}
	if want := "app true 0 [/db:/app/store]\ndb true 7 []\n"; got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestOnlySwarmsNetworksAreInspected(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/networks", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `[{"Id":"1","Name":"listed","Scope":"local"}, {"Id":"2","Scope":"swarm"}, {"Id":"3","Name":"gone","Scope":"swarm"}]`)
	})
	mux.HandleFunc("/networks/1", func(http.ResponseWriter, *http.Request) { t.Error("the local network was inspected") })
	mux.HandleFunc("/networks/2", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `{"Name":"inspected"}`) })

	var list []struct{ Name string }
	err := NewClient(enginetest.Serve(t, mux)).ListNetworks(t.Context(), &list)
	if got, want := fmt.Sprint(list), "[{listed} {inspected}]"; got != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestNetworkNameCacheListsNoContainers(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/networks", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `[{"Id":"1","Name":"shop"}]`) })
	mux.HandleFunc("/containers/json", func(http.ResponseWriter, *http.Request) { t.Error("the containers were listed") })

	inventory, err := NewNetworkNameCache(enginetest.Serve(t, mux)).query(t.Context())
	if inventory.Networks["1"] != "shop" || err != nil {
		t.Errorf("got %+v, %v; want the network shop", inventory, err)
	}
}
