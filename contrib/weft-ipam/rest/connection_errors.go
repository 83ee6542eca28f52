package rest

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// infobloxFactoryName is the common name of the self-signed certificate that an appliance makes at its first start.
const infobloxFactoryName = "www.infoblox.com"

// connectionError adds cause and remedy to the error of a request that got no response.
func (c *Client) connectionError(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	if rejected, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%s: %w; %s", c.config.Name, err, certificateRemedy(rejected))
	}
	switch text := err.Error(); { // package tls exports no types for these errors
	case strings.Contains(text, "tls: handshake failure"), strings.Contains(text, "tls: insufficient security"):
		return fmt.Errorf("%s: %w; it probably has only old ciphers: enable one with ECDHE there, "+
			"or start weft-ipam with --old-ciphers, which gives up forward secrecy", c.config.Name, err)
	case strings.Contains(text, "tls: protocol version not supported"), strings.Contains(text, "unsupported protocol version"):
		return fmt.Errorf("%s: %w; it has only old versions of TLS: enable TLS 1.2 there", c.config.Name, err)
	}
	return fmt.Errorf("%s does not answer: %w", c.config.Name, err)
}

func certificateRemedy(rejected *tls.CertificateVerificationError) string {
	const replace = "give it one with the URL's host as subject alternative name, and name that or its authority with --ca"
	switch leaf := rejected.UnverifiedCertificates[0]; {
	case leaf.Subject.CommonName == infobloxFactoryName:
		return "it still has its factory certificate: " + replace
	case len(leaf.DNSNames) == 0 && len(leaf.IPAddresses) == 0:
		return "its certificate has only a common name: " + replace
	}
	return "check the host name, and give its authority's certificate with --ca"
}
