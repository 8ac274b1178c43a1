// JsonContractsTests uses this name.
global using ValueWriter = Orleans.Replication.Groups.Values.ProviderValues;
