package compose

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// changesNetwork matches a clause of advice whose flags are for the network in question. Other flags are for another
// network, or are part of a command to type.
var changesNetwork = lazyregexp.New(`create (the |that )?network |use -o `)

// yamlOfFlags maps the flags of docker network create to the keys of a network in a Compose file. Flow style keeps the
// advice in one line.
var yamlOfFlags = []struct {
	flag lazyregexp.Regexp
	yaml string
}{
	{lazyregexp.New(` -d ([^\s,]+)`), `driver: $1`},
	{lazyregexp.New(` -o ([\w.]+)='([^']*)'`), `driver_opts: {$1: "$2"}`},
	{lazyregexp.New(` -o ([\w.]+)=([^\s,]+)`), `driver_opts: {$1: "$2"}`},
	{lazyregexp.New(` -o ([\w.]+)=`), `driver_opts: {$1: VALUE}`},
	{lazyregexp.New(` --ipam-driver (\S+) --ipam-opt ([\w.]+)=([^\s,]+)`), `ipam: {driver: "$1", options: {$2: "$3"}}`},
	{lazyregexp.New(` --ipam-driver ([^\s,]+)`), `ipam: {driver: "$1"}`},
	{lazyregexp.New(` --ipam-opt ([\w.]+)=([^\s,]+)`), `ipam: {options: {$1: "$2"}}`},
	{lazyregexp.New(` --subnet and --gateway`), `ipam: {config: [{subnet: SUBNET, gateway: ADDRESS}]}`},
	{lazyregexp.New(` --subnet (\S+/\d+)`), `ipam: {config: [{subnet: "$1"}]}`},
	{lazyregexp.New(` --subnet`), `ipam: {config: [{subnet: SUBNET}]}`},
	{lazyregexp.New(` --ip-range`), `ipam: {config: [{subnet: SUBNET, ip_range: RANGE}]}`},
	{lazyregexp.New(` --internal`), `internal: true`},
	{lazyregexp.New(` --ipv6`), `enable_ipv6: true`},
}

// NetworkAdvice returns advice about a network with YAML in place of flags, and says how to apply it. project and
// version are from the labels of Compose. If version is empty, the advice stays as it is.
//
// Advice is written once, with flags, because some comes from the plugin, which does not see a network's labels.
func NetworkAdvice(advice, project, version string) string {
	if version == "" {
		return advice
	}
	clauses := strings.Split(advice, "; ")
	for i, clause := range clauses {
		if changesNetwork().MatchString(clause) {
			clauses[i] = FlagsAsYAML(clause)
		}
	}
	text := strings.Join(clauses, "; ")
	if text == advice {
		return advice
	}
	if strings.Contains(advice, "--ipam-opt") && DropsIPAMOptions(version) {
		text += fmt.Sprintf("; Compose %s drops `options`, so those need `weft network create` and `external: true`", version)
	}
	return text + "; edit the network in its Compose file, " + RecreateAdvice(project, version)
}

// FlagsAsYAML replaces the flags of docker network create in a clause.
func FlagsAsYAML(clause string) string {
	for _, f := range yamlOfFlags {
		clause = f.flag().ReplaceAllString(clause, " `"+f.yaml+"`")
	}
	return strings.ReplaceAll(clause, " --mac-address", " `mac_address: ADDRESS` in its service")
}

// SaveFiles is the warning before a command that creates containers again.
const SaveFiles = saveFilesExcept + "volumes)"

// SaveNamedVolumes is the warning before docker compose down, which also detaches anonymous volumes.
const SaveNamedVolumes = saveFilesExcept + "named volumes)"

const saveFilesExcept = "save what you need (recreating deletes the containers' files, except those in "

// RecreateAdvice says how to apply a change of a network. It avoids down, which detaches anonymous
// volumes, if Compose is known to replace a changed network by itself.
func RecreateAdvice(project, version string) string {
	if RecreatesNetworks(version) {
		return SaveFiles + ", then run " + InProject("docker compose up -d --force-recreate", project)
	}
	return SaveNamedVolumes + ", then run " + InProject(fmt.Sprintf("%s down && %[1]s up -d", Program(version)), project)
}

// RecreatesNetworks reports whether `up --force-recreate` of a version of Compose applies a network's changed options.
func RecreatesNetworks(version string) bool { return dockerversion.Parse(version).AtLeast(2, 40, 0) }

// Program returns the command of a version of Compose.
func Program(version string) string {
	if strings.HasPrefix(version, "1.") {
		return "docker-compose"
	}
	return "docker compose"
}
