using Xunit.Sdk;
using Xunit.v3;

// In a long run, each drill takes all of the machine. build/test.sh runs the short versions, several at a time.
[assembly: Parallelization(Mode = ParallelMode.None)]
