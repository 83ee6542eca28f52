package engine

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/listing"
)

func TestInventoryDecodesNamesAddressesAndPorts(t *testing.T) {
	v, err := NewClient(serve(t, map[string]string{
		"/networks": `[{"Id":"n1","Name":"blue"},{"Id":"n2","Name":"a;b"}]`,
		"/containers/json": `[{"Id":"c1","Names":["/other/alias","/web"],"Image":"nginx","State":"running","Status":"Up 1 second",
			"Ports":[{"IP":"::","PrivatePort":80,"PublicPort":8080,"Type":"tcp"}],"HostConfig":{"NetworkMode":"blue"},
			"NetworkSettings":{"Networks":{"blue":{"EndpointID":"e1","IPAddress":"10.0.0.2","GlobalIPv6Address":""}}}}]`,
	})).Inventory(t.Context(), false)
	const want = "{map[n1:blue n2:n2] [{c1 web nginx running Up 1 second blue [{blue e1 [10.0.0.2]}] [{:: 8080 80 tcp}]}]} map[e1:web]"
	if got := fmt.Sprint(v, v.ContainerNames()); got != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestInventoryCacheKeepsNamesWhileEngineHangsOrFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queries atomic.Int32
		results := make(chan error, 1)
		c := &InventoryCache{query: func(context.Context) (listing.Inventory, error) {
			name := fmt.Sprint("query ", queries.Add(1))
			return listing.Inventory{Networks: map[string]string{"n": name}}, <-results
		}}
		check := func(when, want string, wait time.Duration) {
			t.Helper()
			start := time.Now()
			got := c.Get(t.Context()).Networks["n"]
			if got != want || time.Since(start) != wait {
				t.Errorf("%s: %q after %s, want %q after %s", when, got, time.Since(start), want, wait)
			}
		}
		results <- nil
		check("first", "query 1", 0)
		check("cached", "query 1", 0)
		time.Sleep(inventoryTTL)
		check("hanging", "query 1", inventoryWait)
		check("still hanging", "query 1", 0)
		results <- errors.New("timeout")
		synctest.Wait()
		check("failed", "query 1", 0)
		time.Sleep(inventoryTTL)
		results <- nil
		check("recovered", "query 3", 0)
	})
}
