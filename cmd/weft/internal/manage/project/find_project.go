package project

import (
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/internal/engine"
)

// Project is a Compose project as other commands see it, from outside its directory.
type Project struct {
	Name string
	// Override is the path of the file that weft migrate has written for it, or "".
	Override string
	// Drivers has the driver of each network in Override, by the network's key.
	Drivers map[string]string
	// IPAMOptions has the names below `ipam: options` in all files, by the network's key.
	IPAMOptions map[string][]string

	movedTo []string // the drivers in the files that have lines of weft migrate
	dir     string
	options Options

	services   map[string]service // These have only their profiles.
	readWhole  bool               // whether services has those of all files, also of the included ones
	containers []engine.Container // see [Project.Among]
}

// CheckFileSizes returns an error if a file of a project is too large for [FindProject].
func CheckFileSizes(c engine.ComposeProject) error {
	return composefile.CheckSize(existingIn(c.Dir, slices.Concat(c.Files, c.EnvFiles))...)
}

// FindProject reads the files of a project. ok is false if this host lacks them, or if they cannot be read.
func FindProject(c engine.ComposeProject) (p Project, ok bool) {
	noVariables := func(string) string { return "" }
	o := Options{Project: c.Name, Files: existingIn(c.Dir, c.Files), EnvFiles: existingIn(c.Dir, c.EnvFiles), Env: noVariables}
	if len(o.Files) == 0 {
		return p, false
	}
	if !sameFile(filepath.Dir(o.Files[0]), c.Dir) {
		o.ProjectDir = c.Dir
	}
	files, err := findFiles(o)
	if err != nil {
		return p, false
	}
	p = Project{Name: c.Name, Drivers: map[string]string{}, IPAMOptions: map[string][]string{}, dir: c.Dir, options: o}
	if files.text != "" {
		p.Override = files.override
	}
	for key, n := range driversIn(files.text) {
		p.Drivers[key] = n.Driver
	}
	userFiles, err := o.readWithIncludes(files) // Of a project that Compose cannot read, the override still counts.
	if files.text != "" {
		userFiles = append(userFiles, userFile{text: files.text})
	}
	p.services, p.readWhole = servicesIn(userFiles)
	p.readWhole = p.readWhole && err == nil
	for _, f := range userFiles {
		text := f.text
		p.addIPAMOptions(text)
		if isOverride(text) || f.marked() {
			for _, n := range driversIn(text) {
				p.movedTo = append(p.movedTo, n.Driver)
			}
		}
	}
	return p, true
}

// Among returns the project with its part of a host's containers, which tell the profiles that it runs with.
func (p Project) Among(all []engine.Container) Project {
	p.containers = slices.DeleteFunc(slices.Clone(all), func(c engine.Container) bool { return c.Project.Name != p.Name })
	return p
}

// servicesIn returns the services and jobs of some files, with only their profiles. whole is false if a file cannot
// be read whole, or includes one that is not on this host.
func servicesIn(files []userFile) (services map[string]service, whole bool) {
	isMissing := func(i include) bool { return len(i.Path) == 0 }
	services = map[string]service{}
	whole = true
	for _, f := range files {
		var file struct {
			Services, Jobs map[string]struct{ Profiles []string }
		}
		if !decodeFile(f.text, &file) || slices.ContainsFunc(f.includes, isMissing) {
			whole = false
		}
		for name, s := range file.Services {
			services[name] = service{Profiles: slices.Concat(services[name].Profiles, s.Profiles)}
		}
		for name := range file.Jobs {
			services[name] = service{isJob: true}
		}
	}
	return services, whole
}

// addIPAMOptions notes the IPAM options in the text of one file.
func (p Project) addIPAMOptions(text string) {
	var file struct {
		Networks map[string]struct {
			IPAM struct{ Options map[string]any }
		}
	}
	decodeFile(text, &file)
	for key, n := range file.Networks {
		names := slices.Concat(p.IPAMOptions[key], sortedKeys(n.IPAM.Options))
		slices.Sort(names)
		p.IPAMOptions[key] = slices.Compact(names)
	}
}

// existingIn returns the absolute paths of those files that exist. A label may name an override that is gone.
func existingIn(dir string, files []string) []string {
	return slices.DeleteFunc(pathsIn(dir, files), func(path string) bool { return !exists(path) })
}

// pathsIn returns the absolute paths of files, which may be relative to a directory.
func pathsIn(dir string, files []string) (paths []string) {
	for _, file := range files {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		paths = append(paths, file)
	}
	return paths
}

// MovedTo reports whether the project's files have lines of weft migrate that name a driver.
func (p Project) MovedTo(driver string) bool {
	return slices.Contains(p.movedTo, driver)
}
