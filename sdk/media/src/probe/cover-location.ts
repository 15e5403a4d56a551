/** Finds cover art that may say where it was taken. ffprobe reports too little of a picture's metadata, so this reads its bytes. */
import { fileArgument } from '../file-argument.js';
import { type Ffprobe, hexOf, select } from './probe.js';
import type { Stream } from './streams.js';

/** EXIF's pointer to its GPS directory, in both byte orders, and the names of coordinates in XMP. */
const LOCATION =
  /\x88\x25\0[\x04\x0d]\0\0\0\x01|\x25\x88[\x04\x0d]\0\x01\0\0\0|[Ll]atitude|[Ll]ongitude|GPSCoordinates/;
/** A town or an address in IPTC or XMP, and XMP's marks of an appended video, which has a location of its own. */
const PLACE_OR_VIDEO = /\x1c\x02[\x5a\x5c]\0|photoshop:City|Iptc4xmp\w+:Location|MotionPhoto|MicroVideo/;
/** A PNG's text may be compressed or in hex, so it cannot be searched. */
const PNG_TEXT = /tEXt|zTXt|iTXt/;

/** Sets `location` for a picture that is not known to be free of one. */
export async function withCoverLocation(file: string, cover: Stream, ffprobe: Ffprobe): Promise<Stream> {
  const show = '-v error -of default=nw=1:nk=1 -show_entries packet=data -show_data'.split(' ');
  const { stdout } = await ffprobe([...show, ...select(cover, '%+#1'), fileArgument(file)]);
  const bytes = hexOf(stdout).replace(/../g, (byte) => String.fromCharCode(Number.parseInt(byte, 16)));
  if (LOCATION.test(bytes)) return { ...cover, location: 'found' };
  // The dump of a large picture is cut short. A JPEG's metadata ends where its scan starts, but a PNG's can stand last.
  const isFree =
    cover.codec_name === 'png' ? bytes.includes('IEND') && !PNG_TEXT.test(bytes) : bytes.includes('\xff\xda');
  return isFree && !PLACE_OR_VIDEO.test(bytes) ? cover : { ...cover, location: 'possible' };
}
