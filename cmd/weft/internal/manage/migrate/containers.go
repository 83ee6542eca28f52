package migrate

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
)

// labelPrefix begins the labels that Compose sets.
const labelPrefix = "com.docker.compose."

// container is the output of docker container inspect.
type container struct {
	ID, Name, Image           string
	Created                   time.Time
	HostsPath, ResolvConfPath string
	State                     struct {
		Status        string
		Running       bool // also while it is paused or restarting
		Pid, ExitCode int
		Health        struct {
			Status        string
			FailingStreak int
		}
	}
	Config struct {
		Image, User string
		Cmd, Env    []string
		Labels      map[string]string
	}
	HostConfig struct {
		ExtraHosts, DNS []string
		NetworkMode     string
		PortBindings    map[string][]struct{ HostIP, HostPort string }
	}
	Mounts          []mount
	NetworkSettings struct {
		Networks map[string]struct {
			Aliases                      []string
			Gateway, IPv6Gateway         string
			EndpointID                   string
			IPAddress, GlobalIPv6Address string
		}
		Ports map[string][]struct{ HostIP, HostPort string }
	}
}

type mount struct{ Type, Name, Source, Destination string }

// image is the output of docker image inspect.
type image struct {
	ID              string
	ContainerConfig any
	Config          struct {
		Env     []string
		Volumes map[string]any
	}
}

func (c container) name() string            { return strings.TrimPrefix(c.Name, "/") }
func (c container) label(key string) string { return c.Config.Labels[labelPrefix+key] }
func (c container) service() string         { return c.label("service") }

// replica identifies a container of a project, also after it was recreated.
func (c container) replica() string { return c.service() + "-" + c.label("container-number") }

func (c container) attachedTo(network string) bool {
	_, attached := c.NetworkSettings.Networks[network]
	return attached
}

// owns reports whether Compose recreates a container with the project. It leaves orphans and those of compose run.
func (c config) owns(k container) bool {
	_, defined := c.Services[k.service()]
	return defined && k.label("project") == c.Name && k.label("oneoff") != "True"
}

func listContainers(ctx context.Context, client docker.Client) (list []container, err error) {
	err = client.InspectAll(ctx, engine.Containers, &list)
	slices.SortFunc(list, func(a, b container) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}
