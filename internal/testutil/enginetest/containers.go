package enginetest

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"sync"
)

// Container is a container of [Containers]. Its name is also its ID, and that of its endpoint.
type Container struct {
	Name, State string
	Network     string // the name and ID of its network, if it has one
	NetworkMode string
}

// Containers fakes the engine's list and inspection of containers, and counts the work that they would cause.
type Containers struct {
	mu    sync.Mutex
	list  []Container // the newest first
	reads map[string]int
}

// Handle registers the routes for containers.
func (f *Containers) Handle(mux *http.ServeMux) {
	mux.HandleFunc("GET /containers/json", f.serveList)
	mux.HandleFunc("GET /containers/{id}/json", f.serveInspection)
	mux.HandleFunc("GET /info", f.serveCount)
}

// Set creates or changes containers.
func (f *Containers) Set(containers ...Container) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range containers {
		if i := f.index(c.Name); i >= 0 {
			f.list[i] = c
		} else {
			f.list = slices.Insert(f.list, 0, c)
		}
	}
}

// Remove removes a container.
func (f *Containers) Remove(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = slices.DeleteFunc(f.list, func(c Container) bool { return c.Name == name })
}

// Reads returns how often a container has been listed or inspected.
func (f *Containers) Reads(name string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reads[name]
}

func (f *Containers) index(name string) int {
	return slices.IndexFunc(f.list, func(c Container) bool { return c.Name == name })
}

func (f *Containers) serveCount(w http.ResponseWriter, _ *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = json.NewEncoder(w).Encode(map[string]int{"Containers": len(f.list)}) // The client reports a broken response.
}

func (f *Containers) serveList(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var filters map[string][]string
	if text := r.FormValue("filters"); text != "" {
		if err := json.Unmarshal([]byte(text), &filters); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	candidates := f.list
	for _, name := range filters["since"] {
		if f.index(name) < 0 {
			http.Error(w, "no such container: "+name, http.StatusInternalServerError)
			return
		}
		candidates = f.list[:f.index(name)]
	}
	items := []any{}
	for _, c := range candidates {
		if c.passes(filters) && (c.State == "running" || r.FormValue("all") == "1") {
			items = append(items, f.read(c, c.State))
		}
	}
	_ = json.NewEncoder(w).Encode(items) // The client reports a broken response.
}

func (c Container) passes(filters map[string][]string) bool {
	matchesName := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString("/" + c.Name) }
	return (filters["network"] == nil || slices.Contains(filters["network"], c.Network)) &&
		(filters["status"] == nil || slices.Contains(filters["status"], c.State)) &&
		(filters["name"] == nil || slices.ContainsFunc(filters["name"], matchesName))
}

func (f *Containers) serveInspection(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := f.index(r.PathValue("id"))
	if i < 0 {
		http.NotFound(w, r)
		return
	}
	c := f.list[i]
	state := map[string]any{"Status": c.State, "Running": c.State == "running"}
	_ = json.NewEncoder(w).Encode(f.read(c, state)) // The client reports a broken response.
}

// read returns the JSON of a container. A list and an inspection differ in the form of the state.
func (f *Containers) read(c Container, state any) map[string]any {
	if f.reads == nil {
		f.reads = map[string]int{}
	}
	f.reads[c.Name]++
	networks := map[string]any{}
	if c.Network != "" {
		networks[c.Network] = map[string]string{"NetworkID": c.Network, "EndpointID": c.Name}
	}
	return map[string]any{
		"Id": c.Name, "Name": "/" + c.Name, "Names": []string{"/" + c.Name}, "State": state,
		"HostConfig":      map[string]string{"NetworkMode": c.NetworkMode},
		"NetworkSettings": map[string]any{"Networks": networks},
	}
}
