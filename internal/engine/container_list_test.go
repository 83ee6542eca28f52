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

	list, err := client.ListAndInspect(t.Context(), func(c Container) bool { return c.Name != "app" })
	got := ""
	for _, c := range list {
		got += fmt.Sprintln(c.Name, c.State.Running, c.State.Pid, c.HostConfig.Links)
	}
	if want := "app true 0 [/db:/app/store]\ndb true 7 []\n"; got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
