// Package deploy tests what is shipped: the output of `make dist`, the deployment guide, and the files of deploy/. It runs
// them on hosts made of Linux namespaces, which have no route to any other network. Run it with `make dist deploy-test`.
package deploy
