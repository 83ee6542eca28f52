package docs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Every YAML block in the docs must be a file that the tests run, or a part of one: an example, or a page's own file.
func TestDocsYAMLBlocksComeFromTestedExamples(t *testing.T) {
	files, err := filepath.Glob("../examples/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	more, err := filepath.Glob("../examples/*/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	comment, index := regexp.MustCompile(`(?m) +#.*$`), read(t, "../examples/README.md")
	plain := func(s string) string { return comment.ReplaceAllString(s, "") }
	examples := ""
	for _, f := range append(files, more...) {
		examples += "\n" + plain(read(t, f))
		if name := strings.TrimPrefix(f, "../examples/"); !strings.Contains(index, "]("+name+")") {
			t.Errorf("examples/README.md does not lead to %s", name)
		}
	}
	if strings.Contains(examples, " options:") {
		t.Error("an example has `ipam: options`, which Compose 2 drops; name a weft network create, and use external: true")
	}
	for _, name := range []string{"dhcp.yaml", "reservations.yaml", "space.yaml"} {
		examples += "\n" + plain(read(t, "../e2e/testdata/ipam-options/"+name))
	}
	for _, guide := range glob(t, "guides/*.md") {
		examples += "\n" + plain(read(t, guide)) // See TestGuidesHaveEngineTests.
	}
	examples += "\n" + plain(read(t, "../README.md")) // TestGettingStartedCommandsWork runs its file.
	block := regexp.MustCompile("(?ms)^```ya?ml\n(.*?)^```")
	blocks := 0
	for page, text := range pages(t) {
		for _, m := range block.FindAllStringSubmatch(text, -1) {
			blocks++
			if !strings.Contains(examples, "\n"+plain(m[1])) {
				t.Errorf("%s shows YAML that is in no example:\n%s", page, m[1])
			}
		}
	}
	if blocks < 5 {
		t.Errorf("%d blocks of YAML in all pages", blocks)
	}
}

// TestDockerfileMatchesMakefileAndGoVersion reads the Dockerfile, which only a nightly test builds. It must copy files
// that exist, build as the Makefile does, and create the same root as hack/plugin.sh. The pages must name the same Go
// version.
func TestDockerfileMatchesMakefileAndGoVersion(t *testing.T) {
	dockerfile, makefile, script := read(t, "../Dockerfile"), read(t, "../Makefile"), read(t, "../hack/plugin.sh")
	one := strings.ReplaceAll(dockerfile, "\\\n", " ")
	for _, flag := range []string{"-trimpath", "nosystemd,grpcnotrace", "-buildvcs=false", "CGO_ENABLED=0", "-s -w -X main.version=", "-X main.commit=", "./cmd/weft"} {
		for name, text := range map[string]string{"Dockerfile": one, "Makefile": makefile} {
			if !strings.Contains(text, flag) {
				t.Errorf("%s builds without %s", name, flag)
			}
		}
	}
	parts := []string{
		"iptables", "xtables-$v-multi", "iptables-$v", "ip6tables-$v", "for v in nft legacy", "libxt_mark.so",
		"/lib*.so", "usr/sbin", "run/docker/plugins", "var/lib/weft", "tmp",
	}
	for _, part := range parts {
		for name, text := range map[string]string{"Dockerfile": one, "hack/plugin.sh": script} {
			if !strings.Contains(text, part) {
				t.Errorf("%s does without %s", name, part)
			}
		}
	}
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(read(t, "../go.mod"))
	if version == nil || !strings.Contains(dockerfile, "FROM golang:"+version[1]+"-bookworm ") {
		t.Fatalf("the Dockerfile builds with another Go than that of go.mod, %v", version)
	}
	for _, page := range []string{"../README.md", "../RELEASING.md"} {
		if !strings.Contains(read(t, page), "[Go "+version[1]+"](") {
			t.Errorf("%s asks for another Go than that of go.mod, %s", page, version[1])
		}
	}
	for _, workflow := range []string{"test.yml", "release.yml", "nightly.yml"} {
		if !strings.Contains(read(t, "../.github/workflows/"+workflow), "image: golang:"+version[1]+"-bookworm\n") {
			t.Errorf("%s builds with another Go than that of go.mod, %s", workflow, version[1])
		}
	}
	copies := 0
	for _, m := range regexp.MustCompile(`(?m)^COPY ([^-\s]\S*) |cp (\S+\.json) `).FindAllStringSubmatch(dockerfile, -1) {
		copies++
		if _, err := os.Stat(filepath.Join("..", m[1]+m[2])); err != nil {
			t.Errorf("the Dockerfile copies %s: %v", m[1]+m[2], err)
		}
	}
	if copies != 2 {
		t.Errorf("%d things are copied from here", copies)
	}
	var config struct{ Entrypoint []string }
	if err := json.Unmarshal([]byte(read(t, "../plugin.json")), &config); err != nil {
		t.Fatal(err)
	}
	if len(config.Entrypoint) == 0 || !strings.Contains(dockerfile, " "+"/out"+config.Entrypoint[0]+"\n") {
		t.Errorf("the Dockerfile does not put the program at %v", config.Entrypoint)
	}
}

// asserted maps the words of a claim about one version of the built-in drivers to the e2e probe that
// checks it: the start of the file's name, the group, the probe, and the versions for which it lists a difference.
var asserted = map[string][4]string{
	"MAC address without `--mac-address` | random":        {"bridge", "reach", "MAC address", "28"},
	"published ports at the container's own address":      {"bridge", "", "from outside, the container's own address and port", "20"},
	"`enable_ip_masquerade=false` in mode `nat`, answers": {"bridge", "masquerade off", "to outside, nothing published", "28"},
	"gives internal networks a default route":             {"bridge", "internal", "routes", "20"},
	"a published UDP port of its own network":             {"bridge", "", "from the same network, udp", "20"},
	"does not know `ifname`":                              {"bridge", "names and MTU", "name of one endpoint's interface", "20"},
	"MAC address without `--mac-address` (macvlan)":       {"macvlan", "macvlan", "MAC address", "28"},
	"a default route even without a parent":               {"ipvlan_vlan", " without a parent", "routes", "20"},
	"does not announce a container's address":             {"macvlan", "macvlan, address that another station had", "from the LAN", "20"},
	"a second network on one parent":                      {"macvlan", "macvlan, two networks on one parent", "second network", "20"},
}

// unlisted has the claims of asserted that no page makes, each with the reason why users need not know the difference.
var unlisted = map[string]string{
	"gives internal networks a default route": "the built-in bridge's route leads nowhere",
	"a published UDP port of its own network": "the port works with weft, and fails only with the built-in bridge",
	"does not know `ifname`":                  "weft takes an option that the built-in bridge lacks",
	"a default route even without a parent":   "without a parent, the built-in driver's route leads nowhere",
	"does not announce a container's address": "weft's announcement only lets the LAN reach the container sooner",
	"a second network on one parent":          "weft accepts a network that the built-in macvlan refuses",
}

// The claims about one version of Docker's built-in drivers must have e2e probes, which `make nightly` runs against
// those drivers. parity.md describes the newest version that is probed, and older-engines.md the oldest.
func TestDockerParityClaimsHaveE2EProbes(t *testing.T) {
	if mark := regexp.MustCompile(`\(\d\d(\.\d+)?\)`).FindString(read(t, "parity.md")); mark != "" {
		t.Errorf("parity.md marks a row with the version %s; move it to older-engines.md", mark)
	}
	pageOf := map[string]string{"20": "older-engines.md", "28": "parity.md"}
	for claim, p := range asserted {
		if page := pageOf[p[3]]; unlisted[claim] == "" && !strings.Contains(read(t, page), claim) {
			t.Errorf("%s does not say %q", page, claim)
		}
		source := read(t, "../e2e/"+p[0]+"_parity_test.go")
		if p[1] != "" {
			_, rest, ok := strings.Cut(source, `"`+p[1]+`",`)
			if !ok {
				t.Errorf("%s_parity_test.go has no group %q", p[0], p[1])
				continue
			}
			source = rest
		}
		// A probe's list of differences comes before the next probe's name.
		_, rest, ok := strings.Cut(source, `{Name: "`+p[2]+`",`)
		probe, _, _ := strings.Cut(rest, `{Name: "`)
		m := regexp.MustCompile(`Differs: map\[int\]string\{([^}]*)\}, Why: [a-zA-Z"]`).FindStringSubmatch(probe)
		if !ok || m == nil || !slices.Contains(regexp.MustCompile(`\b(20|28): `).FindAllString(m[1], -1), p[3]+": ") {
			t.Errorf("%s_parity_test.go, %q: no difference of %s is listed", p[0], p[2], p[3])
		}
	}
}

// The docs may name only targets that the Makefile has, and design/tests.md must say how to list the lanes.
// `make nightly` must use the engines and settings that the chapter describes.
func TestDocumentedMakeTargetsMatchTheMakefile(t *testing.T) {
	makefile := read(t, "../Makefile")
	recipe := func(target string) string {
		_, rest, ok := strings.Cut(makefile, "\n"+target+":")
		if !ok {
			t.Fatalf("the Makefile has no target %s", target)
		}
		text, _, _ := strings.Cut(rest, "\n\n")
		for _, m := range regexp.MustCompile(`(?m)^((?:TEST|NIGHTLY)_\w+) +:= (.*)`).FindAllStringSubmatch(makefile, -1) {
			text = strings.ReplaceAll(text, "$(filter $(LANES),$("+m[1]+"))", m[2])
		}
		return text
	}
	for page, text := range pages(t) {
		for _, m := range regexp.MustCompile("(?m)(?:`|^)make ([a-z][a-z0-9-]*)").FindAllStringSubmatch(text, -1) {
			if !regexp.MustCompile(`(?m)^([a-z0-9-]+ )*` + m[1] + `( [a-z0-9-]+)*:`).MatchString(makefile) {
				t.Errorf("%s: there is no make %s", page, m[1])
			}
		}
	}
	tiers, _, _ := strings.Cut(read(t, "design/tests.md"), "\n\n## Writing a test")
	for _, target := range []string{"test", "test-all", "nightly"} {
		if !strings.Contains(tiers, "\n| `make "+target+"` |") || !strings.Contains(tiers, "`make "+target+"-lanes`") {
			t.Errorf("design/tests.md lacks the row of make %s, or the command that lists its lanes", target)
		}
	}
	for _, engine := range []string{"20", "26", "28", "29"} {
		if !strings.Contains(recipe("nightly"), "e2e-"+engine) || !strings.Contains(tiers, engine) {
			t.Errorf("engine %s is not in make nightly or not in design/tests.md", engine)
		}
	}
	if !strings.Contains(recipe("nightly"), "FUZZTIME=60s") || !strings.Contains(recipe("nightly"), "WEFT_NIGHTLY=1") {
		t.Error("make nightly fuzzes for no minute, or leaves cases out")
	}
}
