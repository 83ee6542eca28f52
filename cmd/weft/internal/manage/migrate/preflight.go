package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// checkOrigin refuses containers that were started with another project name, directory or file.
func (p *Plan) checkOrigin() error {
	for _, c := range p.others {
		if len(p.containers) == 0 && p.options.Project == "" && p.startedHere(c) && c.label("project") != p.config.Name {
			return fmt.Errorf("project %s has no containers, but %s was started here; choose one with -p, such as -p %[2]s", p.config.Name, c.label("project"))
		}
	}
	known := baseNames(p.files.withOverride())
	for _, c := range p.containers {
		dir := c.label("project.working_dir")
		if exists(dir) && !p.startedHere(c) {
			return fmt.Errorf("container %s was started in %s; run weft migrate there", c.name(), dir)
		}
		for file := range strings.SplitSeq(c.label("project.config_files"), ",") {
			if file != "" && !filepath.IsAbs(file) {
				file = filepath.Join(dir, file)
			}
			if exists(file) && !slices.Contains(known, filepath.Base(file)) {
				return fmt.Errorf("container %s was started with %s; name all files of the project with -f", c.name(), file)
			}
		}
	}
	return nil
}

func (p *Plan) startedHere(c container) bool {
	return sameFile(c.label("project.working_dir"), p.files.dir())
}

// checkIgnoredPorts refuses to open ports that Docker's macvlan driver leaves closed.
func (c config) checkIgnoredPorts(override map[string]network) error {
	moves := func(key string) bool { return override[key].Options["mode"] == "macvlan" }
	for _, name := range sortedKeys(c.Services) {
		s := c.Services[name]
		if len(s.Ports) > 0 && c.onlyMacvlan(s) && slices.ContainsFunc(s.networks(), moves) {
			return fmt.Errorf("service %s: Docker's macvlan ignores its ports, but weft would open them on the host; remove them, and run docker compose up -d first", name)
		}
	}
	return nil
}

// checkOthers refuses to cut off containers that Compose does not recreate. A stopped one would not start again.
func (p *Plan) checkOthers() error {
	for _, other := range p.others {
		if other.label("oneoff") == "True" && !other.State.Running {
			continue
		}
		for _, network := range p.moving {
			if other.attachedTo(network) {
				return fmt.Errorf("container %s is on the network %s, but is no service of this project; run docker network disconnect %[2]s %[1]s, and connect it again afterwards", other.name(), network)
			}
		}
		for _, c := range p.containers {
			if mode := other.HostConfig.NetworkMode; mode == "container:"+c.ID || mode == "container:"+c.name() {
				return fmt.Errorf("container %s uses the network of %s, but is no service of this project; remove it, and create it again afterwards", other.name(), c.name())
			}
		}
	}
	return nil
}

// checkContainers refuses to recreate containers that would change in more than their networks, since no rollback
// could restore them.
func (p *Plan) checkContainers(ctx context.Context) error {
	for _, c := range p.containers {
		if c.State.Status == "paused" {
			return fmt.Errorf("container %s is paused; run docker unpause %[1]s", c.name())
		}
		for _, provider := range p.config.Services[c.service()].providers() {
			if p.recreatedAtStart(c) && (!c.State.Running || replicas(p.running())[provider] == 0) {
				return fmt.Errorf("container %s shares a namespace of %s, which docker-compose 1 keeps only if both run; start them", c.name(), provider)
			}
		}
		name := cmp.Or(p.config.Services[c.service()].Image, c.Config.Image)
		images, err := inspect[image](ctx, p.options.Docker, "image", name)
		if err != nil {
			return err
		}
		what := "its image"
		if len(images) > 0 {
			what = p.config.difference(c, images[0])
		}
		if what != "" {
			return fmt.Errorf("container %s differs from the project in %s; if you changed that, run docker compose up -d first; if it comes from a variable, use sudo -E or --env-file", c.name(), what)
		}
		if network := p.config.undeclaredNetwork(c); network != "" {
			return fmt.Errorf("container %s would lose the network %s, which its service lacks; add it to the service, or run docker network disconnect %[2]s %[1]s", c.name(), network)
		}
		if p.compose.v1 && images[0].ContainerConfig == nil {
			return errors.New("docker-compose 1 cannot recreate containers on this version of Docker; replace it with a current Compose")
		}
	}
	return nil
}

// difference names a setting in which a container differs from its service, or returns "". It never returns a value,
// which may be a password.
func (c config) difference(k container, img image) string {
	s := c.Services[k.service()]
	if img.ID != k.Image {
		return "its image"
	}
	if s.User != "" && s.User != k.Config.User {
		return "its user"
	}
	sameWord := func(word any, actual string) bool { return sameText(fmt.Sprint(word), actual) }
	if words, _ := s.Command.([]any); len(words) > 0 && !slices.EqualFunc(words, k.Config.Cmd, sameWord) {
		return "its command"
	}
	for _, key := range sortedKeys(s.Environment) {
		want, actual := s.Environment[key], envValue(k.Config.Env, key)
		changed := want != nil && !sameText(*want, actual)
		dropped := want == nil && actual != "" && actual != envValue(img.Config.Env, key)
		if (changed || dropped) && key != "COMPOSE_FILE" { // With env_file: .env, weft's own line gets here.
			return "the variable " + key
		}
	}
	for _, key := range sortedKeys(s.Labels) {
		if !sameText(s.Labels[key], k.Config.Labels[key]) {
			return "the label " + key
		}
	}
	published := 0
	for _, target := range sortedKeys(k.HostConfig.PortBindings) {
		published += len(k.HostConfig.PortBindings[target])
		for _, binding := range k.HostConfig.PortBindings[target] {
			same := func(p port) bool {
				return fmt.Sprint(p.Published) == binding.HostPort && boundAddr(p.HostIP) == boundAddr(binding.HostIP)
			}
			fixed := binding.HostPort != "" && binding.HostPort != "0"
			if fixed && !slices.ContainsFunc(s.Ports, same) {
				return "the port " + binding.HostPort
			}
		}
	}
	if len(s.Ports) > published && s.NetworkMode != "host" {
		return "its ports"
	}
	for _, m := range k.Mounts {
		if !c.keepsMount(s, img, m) {
			return "the volume at " + m.Destination
		}
	}
	return ""
}

// boundAddr parses the host address of a published port. None means all.
func boundAddr(text string) netip.Addr {
	addr, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil {
		return netip.IPv4Unspecified()
	}
	return addr
}

// keepsMount reports whether a new container of the service gets the data of a mount.
func (c config) keepsMount(s service, img image, m mount) bool {
	for _, v := range s.Volumes {
		switch {
		case !sameText(path.Clean(v.Target), path.Clean(m.Destination)):
			continue
		case v.Source == "":
			return m.Type != "bind"
		case m.Type == "volume":
			return m.Name == cmp.Or(c.Volumes[v.Source].Name, c.Name+"_"+v.Source)
		case m.Type == "bind":
			return sameText(path.Clean(v.Source), path.Clean(m.Source)) || sameFile(v.Source, m.Source)
		}
	}
	for target := range img.Config.Volumes {
		if path.Clean(target) == m.Destination {
			return true
		}
	}
	return m.Type != "volume" || len(s.VolumesFrom) > 0 // Secrets and configs are bind mounts.
}

// undeclaredNetwork returns a network that somebody connected the container to by hand, or "".
func (c config) undeclaredNetwork(k container) string {
	s := c.Services[k.service()]
	declared := []string{s.NetworkMode}
	for _, key := range s.networks() {
		declared = append(declared, c.networkName(key))
	}
	if s.NetworkMode == "default" {
		declared = append(declared, "bridge")
	}
	for _, name := range sortedKeys(k.NetworkSettings.Networks) {
		if !slices.Contains(declared, name) {
			return name
		}
	}
	return ""
}

// sameText compares a text of the configuration with the engine's. Not every Compose prints $ as $$.
func sameText(configured, actual string) bool {
	return configured == actual || strings.ReplaceAll(configured, "$$", "$") == actual
}

func envValue(env []string, key string) string {
	for _, entry := range env {
		if value, found := strings.CutPrefix(entry, key+"="); found {
			return value
		}
	}
	return ""
}
