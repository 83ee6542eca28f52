//go:build e2e

package guarantees

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func (q *quickEngine) weft(input string, args ...string) error {
	_, err := q.weftOutput(input, args...)
	return err
}

// weftOutput runs a command, and meanwhile serves the part of Docker's API with which commands look up names.
func (q *quickEngine) weftOutput(input string, args ...string) (string, error) {
	socket := filepath.Join(q.host().Dir, "engine.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		q.t.Fatal(err)
	}
	mux := http.NewServeMux()
	answer := func(path string, response func(filters string) any) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			_ = json.NewEncoder(w).Encode(response(r.URL.Query().Get("filters")))
		})
	}
	answer("/version", func(string) any { return object{"Version": "29.6.0"} })
	answer("/networks", func(string) any { return q.listNetworks() })
	answer("/containers/json", func(filters string) any { return q.listContainers(filters) })
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	server.Start()
	defer server.Close()
	return runWeft(q.host(), socket, input, append(args, "--socket", q.plugin.adminSocket())...)
}

func (q *quickEngine) listNetworks() []object {
	list := []object{}
	for _, n := range q.networks {
		ipam := object{"Driver": harness.Driver, "Options": n.ipamOptions, "Config": []object{{"Subnet": n.pool}}}
		if n.dockerIPAM {
			ipam["Driver"] = "default"
		}
		list = append(list, object{
			"Id": n.id, "Name": n.name, "Driver": harness.Driver, "Internal": n.internal, "Options": n.options, "IPAM": ipam,
			"Labels": composeLabels,
		})
	}
	return list
}

// listContainers knows only the filter for networks.
func (q *quickEngine) listContainers(filters string) []object {
	isAsked := func(network string) bool { return strings.Contains(filters, q.networks[network].id) }
	list := []object{}
	for _, c := range q.containers {
		if strings.Contains(filters, `"network"`) && !slices.ContainsFunc(c.networks, isAsked) {
			continue
		}
		networks := object{}
		for _, name := range c.networks {
			networks[name] = object{"NetworkID": q.networks[name].id}
		}
		for name, e := range c.endpoints {
			networks[name] = object{"NetworkID": e.network.id, "EndpointID": e.id, "IPAddress": e.address.Addr()}
		}
		state := "running"
		if c.sandbox == nil {
			state = "exited"
		}
		list = append(list, object{
			"Id": c.id, "Names": []string{"/" + c.name}, "State": state, "NetworkSettings": object{"Networks": networks},
			"Labels": composeLabels,
		})
	}
	return list
}
