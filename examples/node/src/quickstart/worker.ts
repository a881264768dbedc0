import { inbox } from "./sales.js";

await inbox.main();
