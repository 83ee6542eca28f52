package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// checkOrigin refuses containers that were started with another project name, directory or file.
func (p *Plan) checkOrigin() error {
	for _, c := range p.others {
		if len(p.containers) == 0 && p.options.Project == "" && p.startedHere(c) && composeLabel(c, "project") != p.config.Name {
			return fmt.Errorf("project %s has no containers, but %s was started here; choose one with -p, as in: %s", p.config.Name, composeLabel(c, "project"), p.commandFor(c))
		}
	}
	candidates := p.containers
	if len(candidates) == 0 && p.options.ProjectDir == "" { // Another directory gives the project another name.
		candidates = p.others
	}
	for _, c := range candidates {
		if err := p.checkWorkingDir(c); err != nil {
			return err
		}
	}
	known := baseNames(p.files.withOverride())
	for _, c := range p.containers {
		dir := composeLabel(c, "project.working_dir")
		if exists(dir) && !p.startedHere(c) {
			return fmt.Errorf("container %s was started in %s; type: %s", c.Name, dir, p.commandFor(c))
		}
		for _, file := range composePaths(c, "project.config_files") {
			if !filepath.IsAbs(file) {
				file = filepath.Join(dir, file)
			}
			if exists(file) && !slices.Contains(known, filepath.Base(file)) {
				return fmt.Errorf("container %s was started with %s; name all files of the project with -f: %s", c.Name, file, p.commandFor(c))
			}
		}
	}
	return nil
}

func (p *Plan) startedHere(c engine.Container) bool {
	return sameFile(composeLabel(c, "project.working_dir"), p.files.workingDir())
}

// checkWorkingDir refuses a container that was started from the project's file, but with another --project-directory.
func (p *Plan) checkWorkingDir(c engine.Container) error {
	dir := composeLabel(c, "project.working_dir")
	files := composePaths(c, "project.config_files")
	if len(files) == 0 {
		return nil
	}
	first := files[0]
	sameProject := p.options.Project == "" || p.options.Project == composeLabel(c, "project")
	if !sameProject || !exists(dir) || p.startedHere(c) || !sameFile(first, p.files.base[0]) {
		return nil
	}
	ownFile := filepath.Dir(first) == "." && exists(filepath.Join(dir, first)) // Compose 1 records relative paths.
	if ownFile {
		return nil
	}
	args := []string{dir}
	if len(p.options.Files) == 0 {
		args = append(args, repeatFlag("-f", p.files.base)...)
	}
	return fmt.Errorf("container %s was started with another project directory; add %s to this command", c.Name, steps.Line("--project-directory", args...))
}

// checkIgnoredPorts refuses to open ports that Docker's macvlan driver leaves closed.
func (p *Plan) checkIgnoredPorts(override map[string]network) error {
	c := p.config
	moves := func(key string) bool { return override[key].Options["mode"] == "macvlan" }
	for _, name := range sortedKeys(c.Services) {
		s := c.Services[name]
		if len(s.Ports) > 0 && c.onlyMacvlan(s) && slices.ContainsFunc(s.networks(), moves) {
			return fmt.Errorf("service %s: Docker's macvlan ignores its ports, but weft would open them on the host; remove them, and first type: %s",
				name, p.composeCommand("up", "-d", name))
		}
	}
	return nil
}

// checkOthers refuses to cut off containers that Compose does not recreate. A stopped one would not start again.
func (p *Plan) checkOthers(ctx context.Context) error {
	finishedRun := func(c engine.Container) bool { return composeLabel(c, "oneoff") == "True" && !c.State.Running }
	others := slices.DeleteFunc(slices.Clone(p.others), finishedRun)
	for _, network := range p.moving {
		outsiders := slices.DeleteFunc(slices.Clone(others), func(c engine.Container) bool { return !c.AttachedTo(network) })
		if len(outsiders) == 0 {
			continue
		}
		outsiders, err := p.options.Docker.InspectListed(ctx, outsiders, func(engine.Container) bool { return true })
		if err != nil {
			return err
		}
		if err := readRestorableMACs(ctx, p.options.Docker.Client, network, outsiders); err != nil {
			return err
		}
		return outsidersError(p.options.Docker.Socket, network, !p.config.declaresSubnet(network), outsiders)
	}
	return dependents.CheckRecreation(ctx, p.options.Docker, others, p.containers)
}

// readRestorableMACs fills in the fixed MAC addresses of containers, and refuses one that no connect would restore.
func readRestorableMACs(ctx context.Context, client engine.Client, network string, outsiders []engine.Container) error {
	if _, err := client.ReadFixedMACs(ctx, outsiders); err != nil {
		return err
	}
	at := slices.IndexFunc(outsiders, func(c engine.Container) bool { return c.Endpoint(network).FixedMAC != "" })
	if at < 0 {
		return nil
	}
	restorable, err := client.ConnectKeepsMAC(ctx)
	if err != nil || restorable {
		return err
	}
	return fmt.Errorf("container %s is on network %s, but no service of this project, and this Docker would forget its --mac-address; "+
		"remove it, and create it again afterwards", outsiders[at].Name, network)
}

// checkContainers refuses to recreate containers that would change in more than their networks, since no rollback
// could restore them.
func (p *Plan) checkContainers(ctx context.Context) error {
	for _, c := range p.containers {
		if c.State.Status == "paused" {
			return fmt.Errorf("container %s is paused; type: %s", c.Name, dockerCommand("unpause", c.Name))
		}
		for _, provider := range p.config.Services[c.Service].providers() {
			if p.recreatedAtStart(c) && (!c.State.Running || replicas(p.running())[provider] == 0) {
				return fmt.Errorf("container %s shares a namespace of %s, which docker-compose 1 keeps only if both run; start them", c.Name, provider)
			}
		}
		name := cmp.Or(p.config.Services[c.Service].Image, c.Config.Image)
		var images []image
		if _, err := p.options.Docker.Inspect(ctx, engine.Images, []string{name}, &images); err != nil {
			return err
		}
		if len(images) == 0 {
			return fmt.Errorf("container %s cannot be created again, because the image %s is missing; %s", c.Name, name, p.differenceAdvice(c, differentImage, name))
		}
		if what := p.config.difference(c, images[0]); what != "" {
			return fmt.Errorf("container %s differs from the project in %s; %s", c.Name, what, p.differenceAdvice(c, what, name))
		}
		if target := p.config.droppedVolume(c, images[0]); target != "" && !p.compose.v1 {
			return fmt.Errorf("container %s: Compose would replace its volume at %s with an empty one, because the image spells that path differently; "+
				"add the line \"- %[2]s\" to the volumes of the service %s, and try again", c.Name, target, c.Service)
		}
		if network := p.config.undeclaredNetwork(c); network != "" {
			return fmt.Errorf("container %s would lose the network %s, which its service lacks; add it to the service, or type: %s",
				c.Name, network, dockerCommand("network", "disconnect", network, c.Name))
		}
		if p.compose.v1 && images[0].ContainerConfig == nil {
			return errors.New("docker-compose 1 cannot recreate containers on this version of Docker; replace it with a current Compose")
		}
	}
	return nil
}

// differenceAdvice says how to make a container and its service agree. what is the result of config.difference.
func (p *Plan) differenceAdvice(c engine.Container, what, imageName string) string {
	apply := p.applyCommand(c)
	if what == differentImage && imageName == c.Config.Image {
		id := fmt.Sprintf("%.12s", strings.TrimPrefix(c.Image, "sha256:"))
		return fmt.Sprintf("for the newer image, first type: %s; to keep the present one: %s", apply, dockerCommand("tag", id, imageName))
	}
	if p.options.pins() {
		return "if it comes from a variable or ~, use sudo -E; if you changed it, first type: " + apply
	}
	return "if it comes from a variable or ~, use sudo -E or --env-file; if you changed it, first type: " + apply
}
