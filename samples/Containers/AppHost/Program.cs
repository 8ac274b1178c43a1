var builder = DistributedApplication.CreateBuilder(args);

var cluster = builder.AddOrleans("cluster").WithServiceId("shop").WithRaftReplication();
for (var i = 1; i <= 3; i++)
    builder.AddProject<Projects.Shop>($"silo{i}").WithReference(cluster).WithHttpEndpoint().WithHttpHealthCheck("/health/ready");

builder.Build().Run();
