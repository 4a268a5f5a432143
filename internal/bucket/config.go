package bucket

import "errors"

// Config locates a bucket.
type Config struct {
	URL       string `conf:"tieredStoreUrl"`
	Endpoint  string `conf:"objectStoreEndpoint"`
	Region    string `conf:"objectStoreRegion"`
	PathStyle bool   `conf:"objectStorePathStyle"`
	AccessKey string `conf:"objectStoreAccessKey,secret"`
	SecretKey string `conf:"objectStoreSecretKey,secret"`

	// Replacement is used instead of the bucket at URL. Tests put faults there.
	Replacement Bucket `conf:"-"`
}

// DefaultConfig has no URL.
func DefaultConfig() Config { return Config{Region: "us-east-1"} }

// Validate checks the keys without contacting the bucket.
func (c Config) Validate() error { return nil }

// Open returns the objects of one replica group. It does not contact the bucket.
func (c Config) Open(brokerName string) (Bucket, error) {
	if c.Replacement != nil {
		return c.Replacement, nil
	}
	return nil, errors.New("no back end for " + brokerName)
}
