package neutron

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/config/clouds"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"

	"github.com/weftnet/weft/internal/input"
)

const (
	requestTime = 25 * time.Second
	maxResponse = 32 << 20 // the maximum size of a response body, in bytes
)

// Config has the flags of the command.
type Config struct {
	URL string // the URL of a Neutron without Keystone
	CA  string // the path of a CA certificate file
}

// Open logs in with the credentials that the environment has or names, and checks that Neutron responds.
func Open(ctx context.Context, c Config, env func(string) string) (*Cloud, error) {
	c.CA = cmp.Or(c.CA, env("OS_CACERT"))
	open := login
	if c.URL != "" {
		open = withoutLogin
	}
	api, project, err := open(ctx, c, env)
	if err != nil {
		return nil, err
	}
	cloud := &Cloud{api: api, project: project}
	if _, err := cloud.created(ctx); err != nil {
		return nil, fmt.Errorf("list the networks at %s: %w", api.ResourceBase, err)
	}
	return cloud, nil
}

func withoutLogin(_ context.Context, c Config, env func(string) string) (*gophercloud.ServiceClient, string, error) {
	if u, err := url.Parse(c.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil, "", errors.New("--url: want a URL without a password, such as http://neutron.lab.example:9696")
	}
	project := env("OS_PROJECT_ID")
	if project == "" {
		return nil, "", errors.New("--url: without Keystone, nothing says whose the ports are; set OS_PROJECT_ID")
	}
	secure, err := trust(c.CA)
	base := strings.TrimSuffix(strings.TrimRight(c.URL, "/"), "/v2.0") + "/v2.0/"
	return &gophercloud.ServiceClient{ProviderClient: &gophercloud.ProviderClient{HTTPClient: client(secure)}, ResourceBase: base}, project, err
}

func login(ctx context.Context, c Config, env func(string) string) (*gophercloud.ServiceClient, string, error) {
	auth, where, secure, err := credentials(c, env)
	if err != nil {
		return nil, "", err
	}
	auth.AllowReauth = auth.TokenID == "" // log in again when the token expires
	provider, err := openstack.NewClient(auth.IdentityEndpoint)
	if err == nil {
		provider.HTTPClient = client(secure)
		err = openstack.AuthenticateV3(ctx, provider, &auth, gophercloud.EndpointOpts{})
	}
	if err != nil {
		return nil, "", fmt.Errorf("log in to Keystone: %w", explain("Keystone", err))
	}
	var project *tokens.Project
	if token, ok := provider.GetAuthResult().(interface {
		ExtractProject() (*tokens.Project, error)
	}); ok {
		project, err = token.ExtractProject()
	}
	if err != nil || project == nil {
		return nil, "", errors.New("the login is for no project; set OS_PROJECT_NAME, or project_name in clouds.yaml")
	}
	api, err := openstack.NewNetworkV2(provider, where)
	if err != nil {
		return nil, "", fmt.Errorf("find Neutron in Keystone's catalog; check OS_REGION_NAME and OS_INTERFACE: %w", err)
	}
	return api, project.ID, nil
}

// credentials reads clouds.yaml or the OS_ environment variables. Gophercloud's own reader of these variables ignores
// the domain variables that every openrc file has.
func credentials(c Config, env func(string) string) (auth gophercloud.AuthOptions, where gophercloud.EndpointOpts, secure *tls.Config, err error) {
	if name := env("OS_CLOUD"); name != "" {
		if err := cmp.Or(checkCloudsFiles(env), checkTextFiles(c.CA, env("OS_CERT"), env("OS_KEY"))); err != nil {
			return auth, where, nil, fmt.Errorf("OS_CLOUD=%s: %w", name, err)
		}
		options := []clouds.ParseOption{clouds.WithCloudName(name), clouds.WithCACertPath(c.CA)}
		if file := env("OS_CLIENT_CONFIG_FILE"); file != "" {
			options = append(options, clouds.WithLocations(file))
		}
		auth, where, secure, err = clouds.Parse(options...)
		if err != nil && c.CA != "" { // Gophercloud rejects a CA file with a byte order mark
			var own *tls.Config
			if own, err = trust(c.CA); err != nil {
				return auth, where, nil, err
			}
			_ = os.Unsetenv("OS_CACERT") // Otherwise Gophercloud falls back on it, and rejects the file again.
			if auth, where, secure, err = clouds.Parse(append(options, clouds.WithCACertPath(""))...); err == nil {
				secure.RootCAs = own.RootCAs
			}
		}
		if err != nil {
			return auth, where, nil, fmt.Errorf("OS_CLOUD=%s: %w", name, err)
		}
		if secure.InsecureSkipVerify {
			return auth, where, nil, fmt.Errorf("OS_CLOUD=%s: certificates are always verified; replace verify: false with cacert: FILE", name)
		}
		auth.Password = cmp.Or(auth.Password, env("OS_PASSWORD"))
		return auth, where, secure, nil
	}
	auth = gophercloud.AuthOptions{
		IdentityEndpoint: env("OS_AUTH_URL"), UserID: env("OS_USER_ID"), Password: env("OS_PASSWORD"),
		ApplicationCredentialID: env("OS_APPLICATION_CREDENTIAL_ID"), ApplicationCredentialName: env("OS_APPLICATION_CREDENTIAL_NAME"),
		ApplicationCredentialSecret: env("OS_APPLICATION_CREDENTIAL_SECRET"),
	}
	if auth.IdentityEndpoint == "" {
		return auth, where, nil, errors.New("no credentials: source an openrc file or set OS_CLOUD; for a Neutron without Keystone, give --url")
	}
	// Keystone takes a domain's ID or its name, not both.
	domain := func(of string) (id, name string) {
		id, name = env("OS_"+of+"_DOMAIN_ID"), env("OS_"+of+"_DOMAIN_NAME")
		if id+name == "" {
			id, name = env("OS_DOMAIN_ID"), env("OS_DOMAIN_NAME")
		}
		if id != "" || name == "" {
			return cmp.Or(id, "default"), ""
		}
		return "", name
	}
	if auth.UserID == "" && auth.ApplicationCredentialID == "" {
		auth.Username = env("OS_USERNAME")
		auth.DomainID, auth.DomainName = domain("USER")
	}
	auth.Scope = &gophercloud.AuthScope{}
	if auth.ApplicationCredentialSecret != "" { // an application credential is already scoped to a project
		auth.Password = ""
	} else {
		auth.Scope.ProjectID = env("OS_PROJECT_ID")
		if auth.Scope.ProjectID == "" && env("OS_PROJECT_NAME") != "" {
			auth.Scope.ProjectName = env("OS_PROJECT_NAME")
			auth.Scope.DomainID, auth.Scope.DomainName = domain("PROJECT")
		}
	}
	where = gophercloud.EndpointOpts{Region: env("OS_REGION_NAME"), Availability: gophercloud.Availability(strings.TrimSuffix(env("OS_INTERFACE"), "URL"))}
	secure, err = trust(c.CA)
	return auth, where, secure, err
}

// trust returns a TLS configuration that trusts the CA in file, or the system's CAs if file is empty.
func trust(file string) (*tls.Config, error) {
	if file == "" {
		return &tls.Config{}, nil
	}
	text, err := input.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("--ca or OS_CACERT: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("--ca or OS_CACERT: %s has no certificate; give a PEM file", file)
	}
	return &tls.Config{RootCAs: roots}, nil
}

func client(secure *tls.Config) http.Client {
	return http.Client{
		Timeout:       requestTime,
		Transport:     limited{&http.Transport{TLSClientConfig: secure, Proxy: http.ProxyFromEnvironment, IdleConnTimeout: 30 * time.Second}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// limited is a transport that limits response bodies to maxResponse bytes.
type limited struct{ http.RoundTripper }

func (l limited) RoundTrip(q *http.Request) (*http.Response, error) {
	r, err := l.RoundTripper.RoundTrip(q)
	if err == nil {
		r.Body = http.MaxBytesReader(nil, r.Body, maxResponse)
	}
	return r, err
}
