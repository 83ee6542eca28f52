package engine

// ComposeVersions returns the version of Compose that created each network, by the network's name. It is empty for
// other networks.
func (e *Engine) ComposeVersions() map[string]string {
	versions := map[string]string{}
	for _, n := range e.Networks {
		versions[n.Name] = n.Labels.ComposeVersion
	}
	return versions
}
