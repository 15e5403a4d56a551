import { Config } from '@remotion/cli/config';

// rspack builds the first bundle in half the time of webpack.
Config.setRspack(true);
Config.setEntryPoint('src/index.ts');
